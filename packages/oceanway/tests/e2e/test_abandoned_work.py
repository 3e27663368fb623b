"""A process that stops with work still running reports that in its exit code."""

import signal
from contextlib import ExitStack

import psycopg
import pytest

from oceanway.bench.single import Calls
from oceanway.cli.exit_codes import ExitCode
from oceanway.demo import supervise
from oceanway.installation.layout import Database
from seapost.harness.supervisor import Supervisor
from seapost.testing.databases import DatabaseServer
from tests.kit.backends import backends
from tests.kit.eventually import eventually
from tests.kit.forked import PRELOAD

HANG = """
create function public.hang() returns trigger language plpgsql as $$ begin perform pg_sleep(600); return new; end $$;
create trigger hang before insert on metering.lane for each row execute function public.hang()"""
HANGING = "wait_event = 'PgSleep'"


@pytest.mark.scenario
@pytest.mark.req("F16")
def test_a_service_and_a_dispatcher_exit_with_9_after_abandoning_work(database_server: DatabaseServer) -> None:
    """Metering's handler hangs in a trigger. The service without running work exits with 0."""
    with ExitStack() as stack:
        folder = stack.enter_context(supervise.open_folder())
        platform = stack.enter_context(supervise.open_platform(folder, database_server.dsn()))
        settings = platform.config.read_text().replace("timeout_seconds = 10", "timeout_seconds = 120")
        platform.config.write_text(f"{settings}\n[serve]\ndrain_seconds = 0.1\n")
        sessions = {
            name: stack.enter_context(psycopg.connect(dsn, autocommit=True)) for name, dsn in platform.dsns.items()
        }
        sessions[Database.METERING].execute(HANG)
        processes = Supervisor(platform.folder, preload=PRELOAD)
        stack.callback(processes.close)
        for name in ("serve.execution", "serve.metering", "dispatch.gateway"):
            options = ("--config", str(platform.config), "--log-level", "info")
            processes.start(name, *supervise.OCEANWAY, *name.split("."), *options)
        Calls(sessions).burst(1)
        eventually(lambda: backends(sessions[Database.METERING], HANGING))

        dispatcher = processes.members["dispatch.gateway"]
        dispatcher.send_signal(signal.SIGTERM)  # `end` sends the second signal, which ends the grace period
        eventually(lambda: "dispatcher.stopping" in dispatcher.log.read_text())
        assert processes.end(["dispatch.gateway"]) == {"dispatch.gateway": ExitCode.NOT_DRAINED}
        assert processes.end(["serve.metering", "serve.execution"]) == {
            "serve.metering": ExitCode.NOT_DRAINED,
            "serve.execution": ExitCode.DONE,
        }
        assert "running work was abandoned" in processes.members["serve.metering"].log.read_text()
