"""The stubs export only what someone is meant to import."""

import ast
import re

from seapost import internal
from tests.compat.upgrade_notes import present_text
from tests.kit.tree import ROOT, source_files


def _declared(stub):
    imports = (node for node in ast.parse(stub.read_bytes()).body if isinstance(node, ast.ImportFrom))
    return [one.name for node in imports for one in node.names]


def _text(*patterns):
    return "\n".join(present_text(path) for pattern in patterns for path in ROOT.glob(pattern))


def test_the_manual_shows_every_public_name():
    """In code, in a heading of the reference or in an example's imports. Else it belongs in `internal.pyi`."""
    code = re.findall(r"(?ms)```.*?```|`[^`]+`|^### \w+$", _text("README.md", "docs/**/*.md"))
    imports = re.findall(r"from seapost\S* import (\([^)]*\)|.*)", _text("examples/**/*.py"))
    shown = set(re.findall(r"\w+", " ".join(code + imports)))
    exported = {name for stub in source_files("__init__.pyi").values() for name in _declared(stub)}
    assert "Inbox" in exported
    assert exported - shown == set()


def test_every_internal_name_loads_and_is_used():
    """Remove a name when neither Orbit nor OceanWay needs it. No two names are the same."""
    names = _declared(ROOT / "src/seapost/internal.pyi")
    used = set(re.findall(r"\w+", _text("packages/*/src/**/*.py")))
    assert [name for name in names if not hasattr(internal, name) or name not in used] == []
    assert len(set(names)) == len(names)
    assert not hasattr(internal, "Inbox")
