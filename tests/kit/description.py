"""`python -m tests.kit.description FILE...` checks the description in built wheels and sdists.

A package index has none of the repository's files, so a link or image there works only with an absolute address.
"""

import re
import sys
import tarfile
import zipfile
from email import message_from_string
from pathlib import Path

from markdown_it import MarkdownIt

from tests.kit.tree import ROOT


def _tokens(markdown):
    for block in MarkdownIt("commonmark").enable("table").parse(markdown):
        yield from (block, *(block.children or ()))


def _addresses(markdown):
    for token in _tokens(markdown):
        yield from (token.attrs[name] for name in ("href", "src") if name in token.attrs)
        if token.type.startswith("html"):
            yield from re.findall(r"""\b(?:href|src|srcset)=["']?([^"' >]*)""", token.content)


def _code(markdown):
    return [token.content for token in _tokens(markdown) if token.type in {"fence", "code_inline"}]


def faults(description, readme):
    """The broken links of a description, and the README's code that it lacks because a substitution changed it."""
    broken = [one for one in _addresses(description) if not one.startswith(("https://", "http://"))]
    kept = _code(description)
    return [f"broken link: {one}" for one in broken] + [f"lost code: {one}" for one in _code(readme) if one not in kept]


def _description(path):
    if path.suffix == ".whl":
        with zipfile.ZipFile(path) as wheel:
            metadata = wheel.read(next(name for name in wheel.namelist() if name.endswith(".dist-info/METADATA")))
    else:
        with tarfile.open(path) as sdist:
            metadata = sdist.extractfile(f"{path.name.removesuffix('.tar.gz')}/PKG-INFO").read()
    return message_from_string(metadata.decode()).get_payload()


if __name__ == "__main__":
    README = (ROOT / "README.md").read_text(encoding="utf-8")
    found = [f"{name}: {fault}" for name in sys.argv[1:] for fault in faults(_description(Path(name)), README)]
    sys.exit("\n".join(found) or 0)
