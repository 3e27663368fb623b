"""Programs written against a release keep working. When a test fails, add an alias; never edit `surface/`."""

from pathlib import Path

import pytest

from tests.compat import RELEASES, interfaces
from tests.compat.python_names import describe, incompatibility


def _lines(release, name):
    lines = (Path(__file__).with_name("surface") / release / f"{name}.txt").read_text(encoding="utf-8").splitlines()
    assert len(lines) > (2 if name == "django" else 10)
    return [line for line in lines if not line.startswith("#")]


def _entries(release, name):
    entries = (f"{line} ".partition(": ") for line in _lines(release, name))
    return {key: [item for item in items.strip().split("; ") if item] for key, _, items in entries}


def _breaks(name, current):
    return [f"{one}: {text}" for one in RELEASES for text in interfaces.breaks(_entries(one, name), current)]


@pytest.mark.parametrize("kind", ["commands", "settings", "metrics"])
def test_released_entries_remain(kind):
    """No command, option, exit code, setting, metric or label is gone, and no option has become required."""
    assert _breaks(kind, getattr(interfaces, kind)()) == []


async def test_released_routes_remain():
    """Every released path is served with its methods."""
    assert _breaks("routes", await interfaces.routes()) == []


@pytest.mark.slow
def test_released_sql_objects_remain(database_server):
    """Released functions keep their exact signature, and views keep their columns."""
    assert _breaks("sql", interfaces.sql_objects(database_server)) == []


def test_released_migrations_are_unchanged():
    """An installed database refuses a migration whose checksum differs. Undo the edit and add a new migration."""
    assert _breaks("migrations", interfaces.migrations()) == []


def test_a_release_that_changes_sql_adds_a_django_migration():
    """Otherwise `migrate --check` misses the upgrade. Add an empty one to `src/seapost/django/migrations`."""
    released, current = _entries(list(RELEASES)[-1], "django"), interfaces.django_migrations()
    assert set(current["migrations"]) >= set(released["migrations"])
    assert current["sql"] == released["sql"] or current["migrations"] != released["migrations"]


async def _asynchronous(a, b=1, *, c=2):
    return a, b, c


@pytest.mark.parametrize(
    ("current", "compatible"),
    [
        (lambda a, b=1, *, c=2: (a, b, c), True),
        (lambda a=0, b=1, c=2, d=3: (a, b, c, d), True),
        (lambda a, renamed=1, *, b=1, c=2: (a, renamed, b, c), True),
        (lambda a, b=1: (a, b), False),
        (lambda a, b, *, c=2: (a, b, c), False),
        (lambda a, b=1, *, c=2, d: (a, b, c, d), False),
        (lambda a, d=3, b=1, *, c=2: (a, b, c, d), False),
        (lambda b=1, a=0, *, c=2: (a, b, c), False),
        (lambda a, *, b=1, c=2: (a, b, c), False),
        (lambda a, /, b=1, *, c=2: (a, b, c), False),
        (lambda renamed, b=1, *, c=2: (renamed, b, c), False),
        (_asynchronous, False),
        (None, False),
    ],
)
def test_the_guard_tells_a_changed_signature_from_an_extended_one(current, compatible):
    """Additions and aliases pass; a removed, moved, renamed or newly required parameter does not."""
    assert (incompatibility("def (a, b=, *, c=)", current) is None) == compatible, describe(current)


def test_the_guard_notices_a_lost_base_class():
    """An `except` clause for a released base class must keep matching."""
    assert incompatibility("class (*args) < LookupError", KeyError) is None
    assert incompatibility("class (*args) < LookupError", ValueError) == "is no longer a subclass of LookupError"


@pytest.mark.parametrize(
    ("current", "expected"),
    [
        ({"run": ["--to=", "--new"], "other": []}, []),
        ({"run": ["--to=", "--into=", "requires --into --to"]}, []),
        ({"run": ["--to"]}, ["run lost --to="]),
        ({"run": ["--to=", "requires --new"]}, ["run now requires --new"]),
        ({}, ["run is gone"]),
    ],
)
def test_the_guard_tells_a_changed_entry_from_an_extended_one(current, expected):
    """New entries, items and spellings pass; a lost item or a new requirement does not."""
    assert list(interfaces.breaks({"run": ["--to=", "requires --to"]}, current)) == expected
