"""`doctor` gives the same result whatever the database's collation."""

import uuid

import psycopg
import pytest

from orbit.store.schema import orbit_tree
from seapost.database.doctor import FindingKind, examine
from seapost.database.installer import migrate
from seapost.testing import TestDatabase


@pytest.fixture
def turkish_database(database_server):
    """An empty database. The bundled server lacks ICU, but the system's has it."""
    name = f"seapost_test_{uuid.uuid4().hex[:12]}"
    with psycopg.connect(database_server.dsn(), autocommit=True) as admin:
        if not admin.execute("select from pg_collation where collname = 'tr-x-icu'").rowcount:
            pytest.skip("this server has no ICU")
        admin.execute(f"create database {name} template template0 encoding 'UTF8' locale_provider icu icu_locale 'tr'")
    yield (database := TestDatabase(name, database_server.dsn(name)))
    database_server.drop(database)


@pytest.mark.parametrize(
    "tree", [None, pytest.param(orbit_tree(), marks=pytest.mark.scenario)], ids=["seapost", "orbit"]
)
async def test_a_turkish_database_has_no_drift(turkish_database, tree):
    """There, the lower case of `INSERT` has no dot."""
    migrate(turkish_database.dsn, tree=tree)
    found = await examine(await turkish_database.connect_async(autocommit=True), tree=tree, data=True)
    assert [one.text for one in found.findings if one.kind is not FindingKind.WARNING] == []
