"""`seapost projection` through PgBouncer in transaction mode."""

from contextlib import ExitStack, nullcontext
from threading import Event

import psycopg
import pytest
from psycopg import sql

import seapost
from seapost.cli.main import run
from seapost.runtime.cli.exit_codes import ExitCode
from tests.kit.pgbouncer import POOL_SIZE, running

SESSION_STATE = """
select name from pg_settings where source = 'session' and name not in ('application_name', 'transaction_isolation')
union all select statement from pg_prepared_statements"""


class Counted(seapost.Event, type="pooled.counted@1", producer="shop", aggregate="counter"):
    """The projected event."""

    number: int


def version(number):
    """A projection version and the routes to it."""
    table = f"public.numbers_{number}"
    projection = seapost.Projection(
        "numbers",
        number,
        consumer="views",
        tables=(table,),
        migration=f"create table {table} (number int); grant select, insert on {table} to seapost_consumer",
    )

    @projection.on(Counted)
    def insert(transaction, event, _context):
        transaction.execute(f"insert into {table} values (%s)", (event.number,))  # noqa: S608

    routes = seapost.Application("shop")
    routes.route(Counted, seapost.Destination("views", projection=seapost.ProjectionTarget("numbers", number)))
    return projection, routes


FIRST, FIRST_ROUTES = version("1")
SECOND, SECOND_ROUTES = version("2")


def run_pooled(database, command, *options):
    """Run a command through a new pooler, and check every server connection for leftover state."""
    with running(database.dsn, prepared=False) as pooler, ExitStack() as stack:
        dsn = pooler.dsn(database.dsn)
        code = run(["projection", command, f"{__name__}:SECOND", *options, "--dsn", dsn])
        for _ in range(POOL_SIZE):  # each open transaction pins a different server connection
            client = stack.enter_context(psycopg.connect(dsn, prepare_threshold=None))
            assert client.execute(SESSION_STATE).fetchall() == [], command
    return code


@pytest.mark.req("F84")
def test_projection_commands_leave_no_settings_or_prepared_statements(database, monkeypatch):
    """Rebuild, follow, cutover and abandon honour `behind_pooler`."""
    for arguments in (
        ["routes", "apply", f"{__name__}:FIRST_ROUTES"],
        ["routes", "apply", f"{__name__}:SECOND_ROUTES", "--version", "2", "--register-only"],
        ["projection", "register", f"{__name__}:FIRST"],
        ["projection", "register", f"{__name__}:SECOND"],
    ):
        assert run([*arguments, "--dsn", database.dsn]) is ExitCode.DONE
    direct = database.connect(autocommit=True)
    with direct.transaction():
        for number in range(20):
            seapost.append(direct, Counted(number=number), key=str(number), revision=1)
    monkeypatch.setenv("SEAPOST_DATABASE_BEHIND_POOLER", "true")

    direct.execute(sql.SQL("alter database {} set role = seapost_consumer").format(sql.Identifier(database.name)))
    assert run_pooled(database, "rebuild", "--batch", "1") is ExitCode.DONE
    direct.execute(sql.SQL("alter database {} reset role").format(sql.Identifier(database.name)))

    stopped = Event()
    stopped.set()
    monkeypatch.setattr("seapost.cli.commands.projection.stopping", lambda: nullcontext(stopped))
    assert run_pooled(database, "follow") is ExitCode.DONE
    assert run_pooled(database, "cutover", "--delivery-set", "2") is ExitCode.DONE
    assert run_pooled(database, "abandon", "--delivery-set", "2") is ExitCode.FAILED  # the cutover has finished
    result = direct.execute("select seapost.projection_current('numbers'), count(*) from public.numbers_2")
    assert result.fetchone() == ("2", 20)
