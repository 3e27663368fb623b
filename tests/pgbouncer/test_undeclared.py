"""A pooler that no setting declares: everything works as on a direct connection, and leaves nothing behind."""

from contextlib import ExitStack

import psycopg
import pytest

import seapost
from seapost.database.pool import RoleTimeouts
from seapost.database.sessions import SessionOptions, connect, connect_async
from seapost.runtime import Worker, apply_routes, load_settings
from seapost.store.calls import call, call_async
from tests.bootstrap import legacy, scene
from tests.kit import commands
from tests.kit.eventually import eventually_async
from tests.kit.pgbouncer import POOL_SIZE

pytestmark = pytest.mark.req("F84")

LEFT_BEHIND = """
select name || '=' || setting from pg_settings
where source = 'session' and setting <> reset_val and name <> 'transaction_isolation'
union all select 'role ' || current_user where current_user <> session_user
union all select 'prepared ' || statement from pg_prepared_statements
union all select 'listening ' || pg_listening_channels()
union all select 'lock' from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()"""
SEEN = """
select current_user::text, current_setting('statement_timeout'), current_setting('transaction_isolation'),
    current_setting('search_path'), current_setting('transaction_read_only')"""
OPTIONS = SessionOptions(RoleTimeouts(7, 1, 9), "seapost_operator", read_only=True)
WANTED = ("seapost_operator", "7s", "read committed", "pg_catalog, pg_temp", "on")


class Placed(seapost.Event, type="pooled.placed@1", producer="shop"):
    """An event."""

    number: int


def left_behind(dsn: str) -> list[str]:
    """The session state of every server connection of the pool; open transactions keep them apart."""
    with ExitStack() as stack:
        clients = [stack.enter_context(psycopg.connect(dsn, prepare_threshold=None)) for _ in range(POOL_SIZE)]
        return [state for client in clients for (state,) in client.execute(LEFT_BEHIND)]


@pytest.fixture
def pooled(pgbouncer_plain, database) -> str:
    """The pooler's address of a database that is serializable by default."""
    with database.connect(autocommit=True) as admin:
        admin.execute(f'alter database "{admin.info.dbname}" set default_transaction_isolation = serializable')
    return pgbouncer_plain.dsn(database.dsn)


async def test_every_way_to_run_a_statement_has_the_session_options(pooled, database) -> None:
    """With and without autocommit, in a block and in a pipeline, and more often than psycopg needs to prepare."""
    for dsn in (database.dsn, pooled):
        for autocommit in (True, False):
            seen = []
            with connect(dsn, OPTIONS, autocommit=autocommit) as ours:
                for _ in range(7):
                    seen += ours.execute(SEEN).fetchall()
                    ours.commit()
                    seen += call(ours, SEEN)
                    ours.commit()
                with ours.pipeline(), ours.transaction():
                    seen += call(ours, SEEN)
            async with await connect_async(dsn, OPTIONS, autocommit=autocommit) as ours:
                seen += await (await ours.execute(SEEN)).fetchall()
                await ours.commit()
                seen += await call_async(ours, SEEN)
            assert seen == [WANTED] * 17
    assert left_behind(pooled) == []


@pytest.mark.parametrize("is_declared", [False, True])
def test_the_connection_name_ends_with_each_transaction(pooled, is_declared) -> None:
    """The pooler would pass it on to a client that has none."""
    with connect(pooled + " application_name=ours", SessionOptions(behind_pooler=is_declared)) as ours:
        assert left_behind(pooled) == []
        assert ours.execute("show application_name").fetchone() == ("ours",)
        ours.commit()
        assert left_behind(pooled) == []


def test_a_statement_outside_transactions_never_escapes_its_role(pooled) -> None:
    """VACUUM runs without the setup, unless that would run it as the login."""
    with connect(pooled, autocommit=True) as ours:
        assert ours.execute("vacuum seapost.delivery_ready").statusmessage == "VACUUM"
    with (
        connect(pooled, SessionOptions(role="seapost_operator"), autocommit=True) as ours,
        pytest.raises(psycopg.errors.ActiveSqlTransaction),
    ):
        ours.execute("vacuum seapost.delivery_ready")
    with pytest.raises(psycopg.errors.InvalidParameterValue, match="does not exist"):
        connect(pooled, SessionOptions(role="no_such_role"))


@pytest.mark.scenario
def test_commands_leave_nothing(pooled, tmp_path) -> None:
    """Those that need a session of their own refuse, and the others work."""
    env = {"DATABASE_URL": pooled, "SEAPOST_MAINTENANCE_ARCHIVE_TO": str(tmp_path)}
    for arguments in (("status",), ("doctor",), ("retention", "plan")):
        done = commands.seapost(*arguments, folder=tmp_path, env=env)
        assert done.code == 0, done.stderr
    for command in ("migrate", "maintain"):
        assert "direct connection" in commands.seapost(command, folder=tmp_path, env=env).stderr
    assert "direct connection" not in commands.orbit("migrate", "status", "--dsn", pooled, folder=tmp_path).stderr
    assert left_behind(pooled) == []


async def test_a_worker_delivers_and_leaves_nothing(pooled, database) -> None:
    """Not even when it restores its own parameters after a handler changed them."""
    application, inbox, seen = seapost.Application("shop"), seapost.Inbox("mail"), set()
    application.route(Placed, "mail")

    @inbox.consumer(Placed)
    def handle(transaction, _event) -> None:
        seen.add(transaction.execute("select current_user::text, current_setting('statement_timeout')").fetchone())
        transaction.execute("set local statement_timeout = '1min'; set local role none")

    apply_routes(application, database.dsn)
    settings = load_settings({"database": {"dsn": pooled}, "consumer": {"role": "seapost_consumer"}}, environment={})
    with database.connect(autocommit=True) as admin:
        with admin.transaction():
            for number in range(20):
                seapost.append(admin, Placed(number=number))
        done = "select count(*) = 20 from seapost.delivery_acknowledgement"
        async with Worker(inbox, settings=settings):
            await eventually_async(lambda: admin.execute(done).fetchone()[0], what="20 events", deadline_seconds=60)
    assert seen == {("seapost_consumer", "605s")}
    assert left_behind(pooled) == []


def test_a_legacy_outbox_is_imported(pooled, database, tmp_path) -> None:
    """In several batches, with a row that is set aside."""
    kernel = scene.prepare(database)
    scene.write(kernel, scene.GOOD)
    kernel.run("insert into public.old_outbox (id, kind, version) values (2, 'lost', '1')")
    (tmp_path / "declared.py").write_text(legacy.DECLARATION)
    env = {"SEAPOST_DATABASE_DSN": pooled, "SEAPOST_DATABASE_ROLE": "seapost_keeper"}
    arguments = ("bootstrap", "run", legacy.DECLARED, "--batch", "1", "--finish", "--json")
    ended = commands.seapost(*arguments, folder=tmp_path, env=env)
    assert ended.code == 0, ended
    assert [ended.document[name] for name in ("rows", "set_aside", "passed", "left")] == [2, 1, 1, 0]
    assert left_behind(pooled) == []
