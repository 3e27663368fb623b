"""What Orbit and OceanWay need beyond the public names. Any release may change it.

`internal.pyi` declares the names, which load on first use. `lazy_loader` serves only a package's own submodules.
"""

import ast
from pathlib import Path
from typing import Final

_MODULES: Final = {
    one.name: f"seapost.{node.module}"
    for node in ast.parse(Path(__file__).with_suffix(".pyi").read_bytes()).body
    if isinstance(node, ast.ImportFrom)
    for one in node.names
}


def __getattr__(name: str) -> object:
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(__import__(_MODULES[name], fromlist=[name]), name)  # as `from … import`, so also a submodule
