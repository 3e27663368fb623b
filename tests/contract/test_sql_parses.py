"""Every SQL file parses before any server sees it, PL/pgSQL bodies included, and says what it does."""

import re
from graphlib import TopologicalSorter

import pglast
from pglast.parser import ParseError

from tests.kit.tree import SQL_ROOTS, sql_files, sql_objects

FUNCTIONS = sql_objects("function", *SQL_ROOTS)
SQL_FILES = sql_files(*SQL_ROOTS)
TEXTS = {path.as_posix().rpartition("/src/")[2]: path.read_text(encoding="utf-8") for path in SQL_FILES}
COLUMNS_MAX = 120
HEADER_LINE = re.compile(r"-- \S")


def _without_catalog(text: str) -> str:
    """Return the text without what a parser that has no catalog cannot look up: our schema, and variadic types."""
    schemas = "|".join(root.parent.name for root in SQL_ROOTS)
    return re.sub(rf"\b(?:{schemas})\.", "public.", text).replace("variadic p_", "p_")


def _header(text: str) -> list[str]:
    lines: list[str] = []
    for line in text.splitlines():
        if not line.startswith("--"):
            break
        lines.append(line)
    return lines


def _syntax_error(parse, text):
    try:
        return None if parse(text) else "is empty"
    except ParseError as error:
        return str(error)


def test_there_is_sql_to_check() -> None:
    """The list of files is not empty, or all checks below would pass by checking nothing."""
    assert len(SQL_FILES) > len(FUNCTIONS) > 0


def test_statements_parse() -> None:
    """PostgreSQL's own parser accepts every statement of every file. A release's migration can be only a header."""
    texts = {
        name: text for name, text in TEXTS.items() if text.splitlines() != _header(text) or "-- rollback:" not in text
    }
    assert not {name: error for name, text in texts.items() if (error := _syntax_error(pglast.parse_sql, text))}


def test_function_bodies_parse() -> None:
    """PL/pgSQL's own parser accepts each body, which the statement parser sees only as a string."""
    bodies = {str(one): _without_catalog(one.text) for one in FUNCTIONS if "language plpgsql" in one.text}
    assert not {name: error for name, text in bodies.items() if (error := _syntax_error(pglast.parse_plpgsql, text))}
    assert not [str(one) for one in FUNCTIONS if str(one) not in bodies and "language sql" not in one.text]


def test_files_open_with_their_purpose() -> None:
    """Each file opens with a comment that says what it is for."""
    assert not [name for name, text in TEXTS.items() if not HEADER_LINE.match(text)]


def test_functions_name_their_locks_and_errors() -> None:
    """The header of a function has a line for the locks it takes, in order, and one for the errors it raises."""
    assert not [
        f"{one}: {label}"
        for one in FUNCTIONS
        for label in ("Locks", "Errors")
        if not any(re.match(rf"-- {label}: \S", line) for line in _header(one.text))
    ]


def test_definers_pin_their_search_path() -> None:
    """A function that runs with its owner's rights resolves names in `pg_catalog` first, never in a caller's schema."""
    pinned = re.compile(r"^set search_path = pg_catalog, (?:seapost, )?pg_temp$", re.MULTILINE)
    assert not [str(one) for one in FUNCTIONS if "security definer" in one.text and not pinned.search(one.text)]


def test_lines_are_narrow() -> None:
    """No line has more than 120 columns. `tests/compat/test_migrations.py` checks the unreleased migrations."""
    assert not [
        f"{name}:{number}"
        for name, text in TEXTS.items()
        if "/migrations/" not in name
        for number, line in enumerate(text.splitlines(), start=1)
        if len(line) > COLUMNS_MAX
    ]


def test_append_functions_form_no_cycle() -> None:
    """No append function calls itself, directly or through other functions of the outbox."""
    calls = {
        one.expected_name: set(re.findall(r"\b(seapost\.outbox_\w+)\s*\(", one.text.partition("$$")[2]))
        for one in FUNCTIONS
        if one.expected_name.startswith("seapost.outbox_")
    }
    assert calls["seapost.outbox_append_v1"]
    calls["seapost.outbox_same_payload"].remove("seapost.outbox_same_payload")  # it descends into nested JSON
    TopologicalSorter(calls).prepare()  # raises CycleError, which lists the cycle
