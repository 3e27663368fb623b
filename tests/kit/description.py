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


def _tokens(markdown):
    for block in MarkdownIt("commonmark").enable("table").parse(markdown):
        yield from (block, *(block.children or ()))


def _addresses(markdown):
    for token in _tokens(markdown):
        yield from (token.attrs[name] for name in ("href", "src") if name in token.attrs)
        if token.type.startswith("html"):
            yield from re.findall(r"""\b(?:href|src|srcset)=["']?([^"' >]*)""", token.content)


def faults(description):
    """The links and images of a description that would be broken on an index."""
    return [f"broken link: {one}" for one in _addresses(description) if not one.startswith(("https://", "http://"))]


def _description(path):
    if path.suffix == ".whl":
        with zipfile.ZipFile(path) as wheel:
            metadata = wheel.read(next(name for name in wheel.namelist() if name.endswith(".dist-info/METADATA")))
    else:
        with tarfile.open(path) as sdist:
            metadata = sdist.extractfile(f"{path.name.removesuffix('.tar.gz')}/PKG-INFO").read()
    return message_from_string(metadata.decode()).get_payload()


if __name__ == "__main__":
    found = [f"{name}: {fault}" for name in sys.argv[1:] for fault in faults(_description(Path(name)))]
    sys.exit("\n".join(found) or 0)
