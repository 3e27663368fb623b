"""Writes the listings in `surface/RELEASE` from the tree in the working directory."""

import ast
import asyncio
import inspect
import re
import sys
import tomllib
from importlib import import_module
from pathlib import Path

from seapost.testing.databases import serve_databases
from tests.compat import interfaces, since
from tests.compat.python_names import describe, is_ours, members, resolve

HEADER = "# Release {}, written by `python -m tests.compat.generate`. Do not edit."
IMPORT = re.compile(r"^\s*from ((?:seapost|orbit|oceanway)[\w.]*) import (\([^)]*\)|.*)", re.MULTILINE)
PUBLIC_MEMBER = re.compile(r"(?!model_config)[a-zA-Z]\w*|__(a?enter|a?exit|a?iter|call|len|getitem|init_subclass)__")
# The manual names these in prose and on command lines.
DOCUMENTED_MODULES = ("seapost.model.errors", "seapost.contracts.fields")
DOCUMENTED_NAMES = tuple(f"oceanway.operations.versions:{name}_{n}" for name in ("view", "routes") for n in (1, 2))
NEED_A_PROJECT = tuple(f"seapost.django.{name}" for name in ("admin", "models", "tasks", "_task_"))
"""These cannot be imported alone. The project of `tasks_data.py` guards the backend's path and options."""


def _manual():
    pages = [Path("README.md"), *Path("docs").rglob("*.md"), *Path("examples").rglob("*.md")]
    return "\n".join(path.read_text(encoding="utf-8") for path in [*pages, *Path("examples").rglob("*.py")])


def exports(name):
    """`__all__`, or else what the module defines, except its constants."""
    module = import_module(name)
    defined = set()
    for node in ast.parse(inspect.getsource(module)).body:
        targets = getattr(node, "targets", [getattr(node, "target", node)])
        defined.update(getattr(one, "name", None) or getattr(one, "id", "_") for one in targets)
    return {
        f"{name}:{one}"
        for one in getattr(module, "__all__", [one for one in defined if not one.isupper()])
        if not one.startswith("_") and type(getattr(module, one)).__name__ not in {"TypeVar", "ParamSpec"}
    }


def _importable_modules():
    """The modules outside packages' `__init__` that the import rules let applications use."""
    rules = tomllib.loads(Path("pyproject.toml").read_text(encoding="utf-8"))["tool"]["importlinter"]["contracts"]
    allowed = [line.split()[-1] for rule in rules if rule["id"] == "public" for line in rule.get("ignore_imports", [])]
    for pattern in [*allowed, "seapost.*"]:
        for path in Path("src").glob(pattern.replace(".", "/") + ".py"):
            if path.stem != "__init__":
                yield ".".join(path.with_suffix("").parts[1:])


def _public_names(*, has_internals=False):
    """Listings up to 0.4.0 also have importable modules that have no `__all__` and are not in the manual."""
    modules = {*DOCUMENTED_MODULES, *_importable_modules()}
    for path in Path("src").rglob("*.py"):
        is_package = path.stem == "__init__"
        if "__all__" in path.read_text(encoding="utf-8") if is_package else path.parent.name in {"adapters", "testing"}:
            modules.add(".".join((path.parent if is_package else path.with_suffix("")).parts[1:]))
    modules = {one for one in modules if not one.startswith(NEED_A_PROJECT)}
    documented = {*DOCUMENTED_MODULES, *re.findall(r"[\w.]*\w", _manual())}
    modules = {one for one in modules if has_internals or one in documented or hasattr(import_module(one), "__all__")}
    names = set(DOCUMENTED_NAMES)
    for module, imported in IMPORT.findall(_manual()):
        for alias in ast.parse(f"from {module} import {imported}").body[0].names:
            if inspect.ismodule(getattr(__import__(module, fromlist=[alias.name]), alias.name)):
                modules.add(f"{module}.{alias.name}")
            else:
                names.add(f"{module}:{alias.name}")
    return sorted(names.union(*map(exports, modules)), key=lambda name: name.split(":"))


def python_lines(names):
    """A line for each name, and for each public member of a class."""
    values = {name: resolve(name) for name in names}
    classes = {value: name for name, value in reversed(values.items()) if inspect.isclass(value) and is_ours(value)}
    for name, value in values.items():
        if name not in classes.values():
            yield f"{name} {describe(value)}"
            continue
        known = [base for base in value.__mro__[1:-1] if base in classes or base.__module__ == "builtins"]
        bases = [base for base in known if not any(base in other.__mro__[1:] for other in known)]
        yield " < ".join([f"{name} {describe(value)}", *(classes.get(base, base.__name__) for base in bases)])
        inherited = set().union(*map(members, bases))
        for member in sorted(filter(PUBLIC_MEMBER.fullmatch, members(value))):
            description = describe(resolve(f"{name}.{member}"))
            if member not in inherited or (member in vars(value) and description != "value"):
                yield f"    .{member} {description}"


def _public_sql():
    """Views, versioned functions, and the other functions that the manual calls."""
    called = set(re.findall(r"\w+\.\w+(?=\()", _manual()))
    with serve_databases() as server:
        return {
            name: items
            for name, items in interfaces.sql_objects(server).items()
            if re.match(r"view |function \S+_v\d+\(", name) or re.split("[ (]", name)[1] in called
        }


def write(folder, kind, lines):
    """Write one listing."""
    (folder / f"{kind}.txt").write_text("\n".join([HEADER.format(folder.name), *lines, ""]), encoding="utf-8")


def main(folder):
    """Write one file for each kind of interface."""
    listings = {"python": python_lines(_public_names(has_internals=folder.name not in since("0.5.0")))}
    for kind, entries in {
        "commands": interfaces.commands(),
        "settings": interfaces.settings(),
        "metrics": interfaces.metrics(),
        "migrations": interfaces.migrations(),
        "django": interfaces.django_migrations(),
        "routes": asyncio.run(interfaces.routes()),
        "sql": _public_sql(),
    }.items():
        listings[kind] = [f"{name}: {'; '.join(items)}".rstrip() for name, items in sorted(entries.items())]
    for kind, lines in listings.items():
        write(folder, kind, lines)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
