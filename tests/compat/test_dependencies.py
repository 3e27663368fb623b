"""The source uses only the public interface of libraries, and the locks agree with the declared versions."""

import ast
import re
import subprocess
import sys
from importlib import import_module

import pytest
from packaging.requirements import Requirement
from packaging.version import Version

from tests.kit.tree import ROOT, project_table, source_files

PACKAGES = ("seapost", "orbit", "oceanway")
PRIVATE = re.compile(r"_(?!_.*__$)\w+")
DOCUMENTED = {"_asdict", "_fields", "_make", "_replace", "_exit", "_current_frames"}  # named tuples, os and sys
LISTED = {  # in design/undocumented-interfaces.md
    *("_TestState", "_return_value"),  # Django
    *("_pool", "_connect", "_configure", "_sched", "_notice_handlers", "_notify_handlers"),  # psycopg and its pool
    *("_max_overflow", "_connection_for_bind", "_execution_options", "_event_names"),  # SQLAlchemy
    *("_get_active_apps", "_lookup", "_on_close", "events"),  # Celery, Kombu and py-amqp
}
FORKS = """
import os, seapost
seapost.new_event_id()
for _ in range(4):
    if os.fork() == 0:
        print(seapost.new_event_id().hex[-8:], flush=True)
        os._exit(0)
    os.wait()
"""


def _is_on_self(node):
    return isinstance(node, ast.Attribute) and getattr(node.value, "id", None) in {"self", "cls"}


def _defined(tree):
    """The methods, class attributes and instance attributes that the classes in this tree define."""
    for node in ast.walk(tree):
        if _is_on_self(node) and isinstance(node.ctx, ast.Store):
            yield node.attr
        if isinstance(node, ast.ClassDef):
            for statement in node.body:
                for target in getattr(statement, "targets", [getattr(statement, "target", statement)]):
                    yield getattr(target, "name", None) or getattr(target, "id", "")
                    if getattr(target, "id", "") == "__slots__":
                        yield from ast.literal_eval(statement.value)


def _imports(tree):
    for node in ast.walk(tree):
        if isinstance(node, ast.Import | ast.ImportFrom):
            prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
            yield from ((alias.asname or alias.name, prefix + alias.name) for alias in node.names)


def _inherited_internals(cls, imported):
    """In a subclass of a library class: its private members, and instance state that the class does not declare."""
    for base in cls.bases:
        head, dot, rest = ast.unparse(base).partition("[")[0].partition(".")
        module, _, name = (imported.get(head, "") + dot + rest).rpartition(".")
        if module.partition(".")[0] not in {"", "litellm", *PACKAGES, *sys.stdlib_module_names}:  # LiteLLM is absent
            library, own = getattr(import_module(module), name), set(_defined(cls))
            used = {node.attr for node in ast.walk(cls) if _is_on_self(node)}
            yield from (one for one in used | own if PRIVATE.fullmatch(one) and hasattr(library, one))
            if len(cls.bases) == 1:
                yield from used - own - set(dir(library))


def _internals(tree, defined_anywhere):
    imported, defined_here = dict(_imports(tree)), set(_defined(tree))
    for name in imported.values():
        if name.partition(".")[0] not in PACKAGES:
            yield from filter(PRIVATE.fullmatch, name.split("."))
    for node in ast.walk(tree):
        match node:
            case ast.ClassDef():
                yield from set(_inherited_internals(node, imported)) - LISTED
            case ast.Attribute(owner, name) | ast.Call(
                ast.Name("getattr" | "setattr" | "hasattr"), [owner, ast.Constant(str(name)), *_]
            ) if PRIVATE.fullmatch(name) and name not in DOCUMENTED | LISTED:
                if name not in (defined_anywhere if ast.unparse(owner) in {"self", "cls", "super()"} else defined_here):
                    yield name


def test_the_source_uses_no_internals_of_a_library():
    """Internals change in any release, so no declared version range could be right for them."""
    trees = {name: ast.parse(path.read_bytes()) for name, path in source_files("*.py").items()}
    defined = {name for tree in trees.values() for name in _defined(tree)}
    assert trees
    assert sorted({f"{path}: {name}" for path, tree in trees.items() for name in _internals(tree, defined)}) == []


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("from uvicorn._types import Scope", {"_types"}),
        ("connection._num_transactions = 0", {"_num_transactions"}),
        ("getattr(pool, '_waiting', None)", {"_waiting"}),
        ("import uvicorn\nclass S(uvicorn.Server):\n def f(self): return self.servers", {"servers"}),
        ("from httpx import Client\nclass C(Client):\n def _merge_url(self): ...", {"_merge_url"}),
        ("from httpx import Client\nclass C(Client):\n def f(self): self._own = self.get(row._asdict())", set()),
    ],
)
def test_the_guard_finds_each_kind_of_internal(source, expected):
    """Private modules, attributes and overrides, and the state of a base class."""
    tree = ast.parse(source)
    assert set(_internals(tree, set(_defined(tree)))) == expected


def test_the_lowest_lock_pins_every_declared_minimum():
    """`make test-lowest` runs exactly the versions that the projects promise; `make lock` updates the lock."""
    declared = [
        Requirement(line)
        for project in map(project_table, PACKAGES)
        for name, lines in {"base": project["dependencies"], **project["optional-dependencies"]}.items()
        if name not in {"dev", "docs"}
        for line in lines
    ]
    minimum = {one.name: Version(rule.version) for one in declared for rule in one.specifier if rule.operator == ">="}
    # `make verify WHAT=gateway` runs the minimum of LiteLLM and Stripe.
    lock = "".join((ROOT / "requirements" / name).read_text(encoding="utf-8") for name in ("lowest.txt", "gateway.in"))
    pinned = {name: Version(version) for name, version in reversed(re.findall(r"(?m)^(\S+)==(\S+)", lock))}
    assert {one.name: pinned.get(one.name) for one in declared if one.name != "seapost"} == minimum


def test_forked_processes_make_different_event_ids():
    """The workers of a pre-forking server do not inherit the state of the random generator."""
    assert len(set(subprocess.check_output([sys.executable, "-c", FORKS]).split())) == 4
