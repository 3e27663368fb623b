"""The installer sends many files in one round trip, and an error still names the faulty one."""

import psycopg
import pytest

from seapost.database.installer import migrate
from seapost.model.errors import MigrationBlocked
from tests.kit.proxy import Proxy

FUNCTION = "create or replace function fake.{}() returns int language {}\nas $$ {} $$; -- a last comment"


def test_a_new_database_takes_few_round_trips(empty_database):
    """One or two for each migration, and none for each function, view or file of privileges."""
    with Proxy.before_database(empty_database.dsn) as proxy:
        report = migrate(proxy.dsn(empty_database.dsn))
    # The second connection looks for blocking sessions at fixed intervals, so the time decides its number.
    assert report.number_after < proxy.round_trips[0] < 2 * report.number_after + 200


@pytest.mark.parametrize(
    ("path", "text", "note"),
    [
        ("functions/m/bad_v1", "select 1;\ncreate nonsense;", "in function m_bad_v1, line 2"),
        ("functions/m/bad_v1", "select $$ unclosed", "in function m_bad_v1, line 1"),
        ("functions/m/bad_v1", "select 1 / 0;", "in function m_bad_v1"),
        ("functions/m/bad_v1", FUNCTION.format("m_bad_v1", "sql", "select no_such()"), "in function m_bad_v1"),
        ("functions/m/bad_v1", FUNCTION.format("m_bad_v1", "plpgsql", "begin retrun 1; end"), "in function m_bad_v1"),
        ("views/bad", "create view fake.bad as\nselect no_such from fake.thing;", "in view bad, line 2"),
        ("privileges/bad", "grant select on fake.no_such to fake_owner;", "in privilege bad"),
    ],
)
def test_an_error_among_good_files_names_its_own(empty_database, sql_files, path, text, note):
    """Nothing stays installed, and without that file the others are."""
    for name in ("a", "z"):
        sql_files.write(f"functions/{name}/good_v1.sql", FUNCTION.format(f"{name}_good_v1", "sql", "select 1"))
        sql_files.write(f"views/{name}.sql", f"create view fake.{name} as select 1 as one")
        sql_files.write(f"privileges/{name}.sql", f"grant select on fake.{name} to public")
    sql_files.write(f"{path}.sql", text)
    with pytest.raises(psycopg.Error) as caught:
        migrate(empty_database.dsn, tree=sql_files.tree)
    assert caught.value.__notes__ == [note]
    connection = empty_database.connect(autocommit=True)
    assert connection.execute("select from pg_namespace where nspname = 'fake'").fetchone() is None
    sql_files.remove(f"{path}.sql")
    migrate(empty_database.dsn, tree=sql_files.tree)
    assert connection.execute("select fake.a_good_v1() + fake.z_good_v1() + one from fake.z").fetchone() == (3,)


def test_a_batch_that_waited_for_a_lock_is_not_repeated(empty_database, sql_files):
    """Otherwise it would block others for twice the lock timeout."""
    sql_files.write("migrations/0002_tries.pre.sql", "create sequence fake.tries;")
    migrate(empty_database.dsn, tree=sql_files.tree)
    sql_files.write("privileges/a.sql", "select nextval('fake.tries');")
    sql_files.write("privileges/b.sql", "select from fake.thing;")
    with empty_database.connect() as holder:
        holder.execute("lock table fake.thing")
        with pytest.raises(MigrationBlocked):
            migrate(empty_database.dsn, tree=sql_files.tree, lock_timeout_seconds=1)
        assert holder.execute("select last_value, is_called from fake.tries").fetchone() == (1, True)
