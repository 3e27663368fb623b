"""Keeps the released import paths of moved modules working."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType


class _Aliases(MetaPathFinder, Loader):
    def __init__(self, targets: Mapping[str, str]) -> None:
        self._targets = targets

    def find_spec(self, fullname: str, path: object = None, target: object = None) -> ModuleSpec | None:  # noqa: ARG002
        return ModuleSpec(fullname, self) if fullname in self._targets else None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(self._targets[module.__name__])


def alias_modules(targets: Mapping[str, str]) -> None:
    """Make each old module name import as its target. Both names then refer to one module object."""
    sys.meta_path.append(_Aliases(targets))
