"""The schema of a newer release serves older ones until `post`, or until a migration says otherwise."""

from dataclasses import replace

import psycopg
import pytest

from seapost.database.installer import check_schema, migrate
from seapost.errors import SchemaNewer
from tests.kit.next_release import next_tree

pytestmark = pytest.mark.req("F62")
COUNT = "create or replace function fake.thing_count_v1() returns bigint return 42;"


@pytest.fixture
def old(empty_database, sql_files):
    """Give the installed release."""
    sql_files.write("functions/old/f.sql", "create or replace function fake.old_f() returns int return 1;")
    tree = replace(sql_files.tree, version="9.0")
    migrate(empty_database.dsn, tree=tree)
    return tree


def _starts(database, tree):
    try:
        check_schema(database.connect(autocommit=True), tree=tree)
    except SchemaNewer:
        with pytest.raises(SchemaNewer, match="no longer serves"):
            migrate(database.dsn, tree=tree)
        return False
    return not migrate(database.dsn, tree=tree, post=True).changed


@pytest.mark.parametrize("migration", ["create table fake.spare ();", None], ids=["a migration", "only functions"])
def test_an_older_release_starts_and_changes_nothing_until_post(empty_database, old, tmp_path_factory, migration):
    """Its own `post` does not end that."""
    new = next_tree(old, tmp_path_factory.mktemp("new"), migration)
    (new.root / "functions/thing/count_v1.sql").write_text(COUNT)
    if migration is None:
        (new.root / "functions/old/f.sql").unlink()
    assert "oldest release that can start is 9.0" in migrate(empty_database.dsn, tree=new).to_text()
    assert _starts(empty_database, old)
    assert "left unchanged" in migrate(empty_database.dsn, tree=old).to_text()
    assert empty_database.connect(autocommit=True).execute("select fake.thing_count_v1()").fetchone() == (42,)
    with pytest.raises(SchemaNewer, match="guards"):
        migrate(empty_database.dsn, tree=old, guards="strict")
    assert not migrate(empty_database.dsn, tree=new).changed
    assert migrate(empty_database.dsn, tree=new, post=True).changed
    assert not _starts(empty_database, old)


def test_an_older_version_of_the_same_schema_always_starts(empty_database, old):
    """As when two services share a database, and the one with a later patch release has installed it."""
    assert _starts(empty_database, replace(old, version="8.0"))


def test_a_migration_can_end_the_rollback(empty_database, old, tmp_path_factory):
    """Its own release is then the oldest, also after the next upgrade."""
    second = next_tree(old, tmp_path_factory.mktemp("second"), "-- rollback: off\nalter table fake.thing drop note;")
    for tree in (second, next_tree(second, tmp_path_factory.mktemp("third"), "select;")):
        migrate(empty_database.dsn, tree=tree)
        assert not _starts(empty_database, old)
    assert _starts(empty_database, second)


@pytest.mark.parametrize("stepwise", [False, True])
@pytest.mark.parametrize("skipped", [False, True], ids=["from the last release", "from an earlier one"])
def test_a_migration_limits_the_rollback_to_the_last_release(
    empty_database, sql_files, tmp_path_factory, stepwise, skipped
):
    """Only if that release was installed. The plan predicts the record, and a second run keeps it."""
    old = replace(sql_files.tree, version="9.0", stepwise=stepwise)
    last = replace(next_tree(old, tmp_path_factory.mktemp("last"), "select;"), version="10.0.dev0")
    new = next_tree(last, tmp_path_factory.mktemp("new"), "-- rollback: 10.0\n")
    for tree in (old,) if skipped else (old, last):
        migrate(empty_database.dsn, tree=tree)
    oldest = "11.0 (migration 0003)" if skipped else "10.0 (migration 0002)"
    assert f"oldest release that can start is {oldest}" in migrate(empty_database.dsn, tree=new).to_text()
    again = migrate(empty_database.dsn, tree=new)
    assert (again.changed, str(again.plan.served.oldest)) == (False, oldest)
    assert not _starts(empty_database, old)
    assert _starts(empty_database, last) is not skipped


@pytest.mark.parametrize("header", ["rollback: off", "transaction: off"])
def test_a_failed_upgrade_can_be_undone(empty_database, old, tmp_path_factory, header):
    """Even one that was run with `post`, or has left a dirty marker."""
    new = next_tree(old, tmp_path_factory.mktemp("new"), f"-- {header}\nselect 1 / 0;")
    with pytest.raises(psycopg.errors.DivisionByZero):
        migrate(empty_database.dsn, tree=new, post=True)
    check_schema(empty_database.connect(autocommit=True), tree=old)
    assert not migrate(empty_database.dsn, tree=old).changed
