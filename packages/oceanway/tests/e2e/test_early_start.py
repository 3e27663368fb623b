"""A deployment starts the new release's processes before `oceanway init` has migrated their databases."""

import signal
import sys
from contextlib import ExitStack
from pathlib import Path

import httpx
import psycopg
import pytest
from psycopg import sql

from oceanway.cli.exit_codes import ExitCode
from oceanway.demo import supervise
from seapost.harness import free_ports
from tests.kit import commands
from tests.kit.eventually import eventually

pytestmark = [pytest.mark.slow, pytest.mark.req("SET-37")]

PROGRAM = Path(sys.executable).with_name("oceanway")
FUNCTION = """
select p.oid::regprocedure::text, p.proname from pg_proc as p
where p.pronamespace = %s::regnamespace and p.proname ~ '_v[0-9]+$' order by p.proname limit 1"""


@pytest.fixture(scope="module")
def platform(database_server):
    """An installation with a login for each process."""
    with supervise.open_folder() as folder, supervise.open_platform(folder, database_server.dsn()) as platform:
        yield platform


@pytest.fixture
def outdate(platform):
    """Hide a function of a schema, as if an earlier release had installed it. The returned call restores it."""
    with ExitStack() as stack:

        def outdate(database, schema):
            connection = stack.enter_context(psycopg.connect(platform.dsns[database], autocommit=True))
            signature, name = connection.execute(FUNCTION, [schema]).fetchone()
            rename = sql.SQL("alter function {} rename to {}")
            connection.execute(rename.format(sql.SQL(signature), sql.Identifier("hidden")))
            stack.callback(connection.execute, rename.format(sql.Identifier(schema, "hidden"), sql.Identifier(name)))
            return stack.close

        yield outdate


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(
    ("line", "database", "schema"),
    [
        ("api --port 0", "billing", "api"),
        ("api --port 0", "execution", "execution"),
        ("serve metering", "metering", "metering"),
        ("serve operations", "core", "seapost"),
        ("work finalization", "billing", "billing"),
        ("work expiry", "billing", "api"),
    ],
)
def test_a_process_refuses_an_older_schema_and_names_the_remedy(platform, outdate, line, database, schema):
    """It would otherwise report that it is ready, and fail each call of a new function."""
    outdate(database, schema)
    done = commands.oceanway(*line.split(), "--wait=0", f"--config={platform.config}", folder=platform.folder)
    assert done.code == ExitCode.SCHEMA
    assert f"The schema {schema} is missing or of an older release; run `oceanway init`." in done.stderr


@pytest.mark.scenario
@pytest.mark.parametrize(("line", "schema"), [("api --port", "api"), ("dispatch billing --metrics-port", "seapost")])
def test_a_waiting_process_is_ready_only_after_the_migration(platform, outdate, line, schema):
    """A load balancer keeps its traffic on the old processes meanwhile."""
    migrate, [port] = outdate("billing", schema), free_ports(1)

    def is_ready():
        try:
            return httpx.get(f"http://{supervise.HOST}:{port}/readyz", trust_env=False).is_success
        except httpx.TransportError:
            return False

    words = [*line.split(), str(port), f"--config={platform.config}"]
    with commands.Running(*words, folder=platform.folder, program=PROGRAM) as process:
        eventually(lambda: "run `oceanway init`" in "".join(process.stderr), deadline_seconds=60)
        assert not is_ready()
        migrate()
        eventually(is_ready, deadline_seconds=60)
        process.signal(signal.SIGTERM)
        assert process.finish().code == 0
