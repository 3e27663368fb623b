"""Writes `surface/RELEASE/adapters.txt`: each module of `seapost.adapters` without a leading underscore."""

import pkgutil
import sys
from pathlib import Path

from seapost import adapters
from tests.compat.generate.surface import exports, python_lines, write

if __name__ == "__main__":
    modules = [one.name for one in pkgutil.iter_modules(adapters.__path__) if not one.name.startswith("_")]
    names = [name for module in modules for name in sorted(exports(f"seapost.adapters.{module}"))]
    write(Path(sys.argv[1]), "adapters", python_lines(names))
