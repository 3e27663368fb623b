"""A login that could back the database up can do so after its partitions have rotated, and gains nothing else."""

import asyncio
import subprocess
from contextlib import ExitStack

import pytest
from psycopg import conninfo

from seapost.database.doctor import examine
from seapost.database.installer import migrate
from seapost.upkeep.retention import Retention
from tests.compat.installation import PROGRAMS
from tests.kit import old_events
from tests.kit.clock import Clock
from tests.kit.hosting import owned_databases
from tests.kit.kernel import Kernel

pytestmark = pytest.mark.req("F71")

PARTITIONS = "from pg_class where relnamespace = 'seapost'::regnamespace and relispartition and relkind = 'r'"
GRANTS = f"""
select distinct a.privilege_type, a.is_grantable
from (select relacl, relowner {PARTITIONS} and relname ~ '^event_(from|before)_') as c, aclexplode(c.relacl) as a
where a.grantee <> c.relowner"""  # noqa: S608


async def drift(database):
    """What `doctor` says about privileges."""
    async with await database.connect_async(autocommit=True) as connection:
        return {(one.subject, one.about) for one in (await examine(connection)).findings if "privileges" in one.about}


def rotate(database, kernel, clock):
    """Add partitions, and purge the first after archiving its events."""
    retention = Retention(database.connect("keeper", autocommit=True), actor="tester")
    old = old_events.delivered(kernel, clock, 3)
    retention.extend()
    old_events.archive(kernel, old)
    clock.advance(old_events.OLD.total_seconds())
    assert retention.remove("event").left == 3
    retention.extend()


@pytest.mark.scenario
@pytest.mark.parametrize("roles", ["separate", pytest.param("single", marks=pytest.mark.scenario)])
async def test_a_read_only_login_dumps_new_partitions(database_server, database, roles):
    """`doctor` reports its grant once, at the table."""
    with ExitStack() as stack:
        [its_own] = stack.enter_context(owned_databases(database_server))
        login = conninfo.conninfo_to_dict(its_own.dsn)
        if roles == "single":
            [database] = stack.enter_context(owned_databases(database_server))
            migrate(database.dsn, roles=roles)
        kernel, user = Kernel(database.connect(autocommit=True)), f'"{login["user"]}"'
        kernel.route()
        for what in ("usage on schema", "select on all tables in schema", "select on all sequences in schema"):
            kernel.run(f"grant {what} seapost to {user}")
            stack.callback(kernel.run, f"revoke {what} seapost from {user}")
        before = await drift(database)
        rotate(database, kernel, Clock(kernel.connection))
        dsn = conninfo.make_conninfo(its_own.dsn, dbname=database.name)
        dump = [PROGRAMS / "pg_dump", "--schema=seapost", dsn]
        await asyncio.to_thread(subprocess.run, dump, stdout=subprocess.DEVNULL, check=True)
        assert await drift(database) == before
        assert ("table event", f"privileges of {login['user']}") in before
        assert [subject for subject, _ in before if subject.startswith("partition")] == []


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(
    ("script", "copied", "is_reported"),
    [
        ("grant all on {table}, {partition} to pg_monitor with grant option", [("SELECT", False)], True),
        ("grant select on {table}, {partition} to public", [("SELECT", False)], False),
        ("grant select on {table} to pg_monitor", [], False),
        ("grant select on {partition} to pg_monitor", [], True),
        ("grant select on {table}, {partition} to public; alter table {table} enable row level security", [], True),
        (
            "grant select on {table}, {partition} to public; alter table {partition} enable row level security",
            [],
            False,
        ),
    ],
    ids=["everything", "public", "the table", "a partition", "row security", "row security of a partition"],
)
async def test_a_new_partition_gets_only_the_right_to_read(database, lean_kernel, script, copied, is_reported):
    """`doctor` still reports a grant on a partition that goes beyond reading what the table shows."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    kernel.run(script.format(table="seapost.event", partition="seapost.event_0001"))
    assert any(subject == "partition event_0001" for subject, _ in await drift(database)) == is_reported
    rotate(database, kernel, clock)
    assert kernel.rows(GRANTS) == copied
