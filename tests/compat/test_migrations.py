"""Today's migrations extend those of the last release, which has all earlier ones."""

import pytest

from tests.contract.test_sql_parses import COLUMNS_MAX
from tests.kit.tree import ROOT

pytestmark = pytest.mark.slow


def _texts(folder, *patterns):
    paths = [path for pattern in patterns for path in folder.glob(pattern)]
    found = {path.relative_to(folder).as_posix(): path.read_text(encoding="utf-8") for path in paths}
    assert found, f"{folder} has no {patterns}"
    return found


def _migrations(tree, package):
    """By schema and file name, because a schema's folder may move."""
    found = _texts(tree, f"src/{package}/**/sql/migrations/*.sql", f"packages/{package}/src/**/sql/migrations/*.sql")
    return {"/".join(name.split("/")[-4:]): text for name, text in found.items()}


@pytest.mark.parametrize("package", ["seapost", "orbit", "oceanway"])
def test_released_migrations_are_unchanged(last_release, package):
    """An installed database refuses a migration whose checksum differs. Undo the edit and add a new migration."""
    current = _migrations(ROOT, package)
    assert [name for name, text in _migrations(last_release, package).items() if current.get(name) != text] == []


def test_new_migrations_are_narrow(last_release):
    """`make check` leaves the width of migrations alone, because released ones cannot be edited."""
    released = _migrations(last_release, "*")
    new = {name: text for name, text in _migrations(ROOT, "*").items() if name not in released}
    assert [name for name, text in new.items() if max(map(len, text.splitlines())) > COLUMNS_MAX] == []


def test_a_release_that_changes_sql_adds_a_django_migration(last_release):
    """Otherwise `migrate --check` misses the upgrade. Add an empty one to `src/seapost/django/migrations`."""
    released, current = (set(_texts(tree, "src/seapost/django/migrations/0*.py")) for tree in (last_release, ROOT))
    is_sql_unchanged = _texts(last_release, "src/seapost/sql/**/*.sql") == _texts(ROOT, "src/seapost/sql/**/*.sql")
    assert released - current == set()
    assert is_sql_unchanged or current > released
