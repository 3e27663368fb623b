"""Lint rules for the repository: sizes, names, import cycles, current mutants, and no machine paths."""

import ast
import re
import shutil
from collections import Counter
from graphlib import TopologicalSorter
from pathlib import Path

from tests.kit.tree import (
    ROOT,
    SOURCES,
    SQL_ROOTS,
    python_files,
    relative,
    source_files,
    sql_files,
    sql_objects,
    tracked_files,
)
from tests.mutants.catalogue import StaleMutant, load

FUNCTIONS = sql_objects("function", *SQL_ROOTS)
VIEWS = sql_objects("view", *SQL_ROOTS)
SQL_FILES = sql_files(*SQL_ROOTS)

FILE_LINES_MAX = 400
FUNCTION_LINES_MAX = 70
SQL_FUNCTION_LINES_MAX = 150
IN_TWO_VERSIONS = {
    "seapost.outbox_append_v": "producers in other languages call both",
    "seapost.outbox_append_prepared_v": "OceanWay's functions call version 1",
    "api.record_claim_v": "admissions and usage records need different answers",
}

CATCH_ALL_NAMES = {"util", "utils", "common", "helper", "helpers", "misc", "shared", "tools"}
IMPORT = re.compile(r"^ *(?:from ([\w.]+) import (\([^)]*|[^#\n]*)|import ([\w.]+))", re.MULTILINE)

# Written in pieces, so that this file does not contain what it looks for.
FOREIGN = re.compile(
    "|".join(
        [
            r"/(?:wor" + r"k|ro" + r"ot|hom" + r"e/[a-z]|User" + r"s/[A-Za-z])/",
            r"pypi\." + r"org",
            r"pythonhosted\." + r"org",
            r"registry\.(?:npm" + r"js|yarn" + r"pkg)",
            r"--(?:extra-)?index" + r"-url ",
            r"--find" + r"-links",
        ]
    )
)


def _function_lines(path: Path) -> list[tuple[str, int]]:
    tree = ast.parse(path.read_text(encoding="utf-8"))
    functions = [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]
    return [(node.name, (node.end_lineno or node.lineno) - node.lineno + 1) for node in functions]


def _sql_body_lines(text: str) -> int:
    lines = text.rstrip().splitlines()
    opening = next(index for index, line in enumerate(lines) if line.startswith("create or replace function"))
    return len(lines) - opening


SCHEMAS = "|".join(root.parent.name for root in SQL_ROOTS)
CHANGES_A_TABLE = re.compile(rf"\b(?:insert\s+into|update|delete\s+from|truncate)\s+(?:{SCHEMAS})\.", re.IGNORECASE)
INSTALLER = ROOT / "src" / "seapost" / "database" / "installer"
BENCHMARK_STOCK = SOURCES["orbit"] / "bench" / "stock.py"
"""Fills a database that is thrown away with half-done work, which no function makes in bulk."""


def _docstrings(tree: ast.AST) -> set[int]:
    found: set[int] = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Module | ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
            first = node.body[0] if node.body else None
            if isinstance(first, ast.Expr):
                found.add(id(first.value))
    return found


def _string_constants(path: Path) -> list[str]:
    tree = ast.parse(path.read_text(encoding="utf-8"))
    documentation = _docstrings(tree)
    return [
        node.value
        for node in ast.walk(tree)
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in documentation
    ]


def test_files_are_short() -> None:
    """No Python or SQL file has more than 400 lines."""
    too_long = {
        relative(path): lines
        for path in [*python_files(), *SQL_FILES]
        if (lines := len(path.read_text(encoding="utf-8").splitlines())) > FILE_LINES_MAX
    }
    assert not too_long


def test_functions_are_short() -> None:
    """No Python function has more than 70 lines."""
    too_long = {
        f"{relative(path)}:{name}": lines
        for path in python_files()
        for name, lines in _function_lines(path)
        if lines > FUNCTION_LINES_MAX
    }
    assert not too_long


def test_sql_functions_are_short() -> None:
    """No SQL function has more than 150 lines, its header comment aside."""
    too_long = {
        str(function): lines
        for function in FUNCTIONS
        if (lines := _sql_body_lines(function.text)) > SQL_FUNCTION_LINES_MAX
    }
    assert not too_long


def test_python_changes_no_table() -> None:
    """Outside the installer's own bookkeeping no Python string inserts, updates or deletes: SQL functions do."""
    sources = [
        path for path in source_files("*.py").values() if INSTALLER not in path.parents and path != BENCHMARK_STOCK
    ]
    named = [
        relative(path) for path in sources if any(CHANGES_A_TABLE.search(text) for text in _string_constants(path))
    ]
    assert sources
    assert not named


def test_no_module_is_named_after_nothing() -> None:
    """No file or folder of code is called utils, common, helpers or the like: a name must say what is inside."""
    named = [
        relative(path)
        for path in python_files()
        if CATCH_ALL_NAMES.intersection(path.relative_to(ROOT).with_suffix("").parts)
    ]
    assert not named


def test_no_files_import_each_other() -> None:
    """Not even in a function or under `TYPE_CHECKING`. The error names the modules of a cycle."""
    paths = {name.removesuffix(".py").replace("/", "."): path for name, path in source_files("*.py").items()}
    paths = {name.removesuffix(".__init__"): path for name, path in paths.items()}
    imports: dict[str, set[str]] = {}
    for name, path in paths.items():
        found: set[str] = set()
        for package, members, module in IMPORT.findall(path.read_text(encoding="utf-8")):
            named = {f"{package}.{member}" for member in re.findall(r"\w+", members)} & paths.keys()
            found |= named or {package or module}
        imports[name] = (found & paths.keys()) - {name}
    assert {"seapost.dispatcher.policy", "seapost.dispatcher.link"} <= imports["seapost.dispatcher.request"]
    TopologicalSorter(imports).prepare()


def test_sql_objects_are_named_after_their_files() -> None:
    """A file under functions/ or views/ creates exactly one object, and folder and file spell its name."""
    assert not {str(one): one.names for one in [*FUNCTIONS, *VIEWS] if one.names != [one.expected_name]}


def test_few_sql_functions_ship_in_two_versions() -> None:
    """The installer keeps a replaced version for the last release. One that stays says why in its header."""
    versions = Counter(re.sub(r"_v\d+$", "_v", one.expected_name) for one in FUNCTIONS)
    assert {stem: count for stem, count in versions.items() if count > 1} == dict.fromkeys(IN_TWO_VERSIONS, 2)
    assert len(IN_TWO_VERSIONS) <= 10


def test_nothing_belongs_to_one_machine() -> None:
    """No file that is committed names a home directory, a workplace or the address of a package registry."""
    named: list[str] = []
    for path in tracked_files():
        try:
            text = path.read_text(encoding="utf-8")
        except UnicodeDecodeError:
            continue
        named += [f"{relative(path)}: {match[0]}" for match in FOREIGN.finditer(text)]
    assert not named


def test_mutants_fit_their_files(tmp_path: Path) -> None:
    """The text that a mutant replaces occurs exactly once, and the result differs and still parses."""
    stale = []
    for mutant in load():
        copy = tmp_path / mutant.file
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(mutant.original, copy)
        try:
            mutant.apply(tmp_path)
        except StaleMutant as error:
            stale.append(str(error))
            continue
        assert copy.read_bytes() != mutant.original.read_bytes(), mutant.name
        if copy.suffix == ".py":
            ast.parse(copy.read_text(encoding="utf-8"), mutant.name)
    assert not stale, "\n".join(stale)


def test_mutants_name_tests_that_exist() -> None:
    """Each test that should detect a mutant is defined in the file that the catalogue names."""
    killers = {killer.partition("[")[0] for mutant in load() for killer in mutant.killers}
    files = {killer.partition("::")[0] for killer in killers}
    assert not killers - {f"{file}::{name}" for file in files for name, _ in _function_lines(ROOT / file)}
