"""Redelivery, reconciliation and replay through the command line, with jobs and dispatchers killed mid-transaction."""

from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta

import psycopg
import pytest

from seapost.runtime.cli.exit_codes import ExitCode
from tests.kit import archives, old_events
from tests.kit.backends import backends
from tests.kit.commands import seapost
from tests.kit.eventually import eventually, eventually_row
from tests.kit.kernel import Kernel
from tests.kit.redelivery import purge, quarantined
from tests.kit.shop import LOCK, SHOP

pytestmark = pytest.mark.req("RTY-07", "RTY-08")

BUGGY = SHOP.replace('event.order == "bad"', 'event.order.startswith(("eu", "slow"))')
LEDGER = """
application.route(OrderPlaced, "ledger")
ledger = Inbox("ledger")


@ledger.consumer(OrderPlaced)
def book(transaction, event):
    transaction.execute("insert into public.entry values (%s)", (event.order,))
    if event.order == "slow":
        transaction.execute("select pg_advisory_xact_lock(4711)")
"""
STALL_LATER_BATCHES = """
create function public.stall() returns trigger language plpgsql as
    'begin perform pg_advisory_xact_lock(4711); return null; end';
create trigger stall after update of processed on seapost.redelivery_job
    for each row when (old.processed >= 3) execute function public.stall()"""
WAITING = "pg_backend_pid() = any (pg_blocking_pids(pid))"


def kill_when_stalled(shop, database, *arguments):
    """Run a command until it waits for the test's lock inside a transaction, then SIGKILL it."""
    with psycopg.connect(database.dsn, autocommit=True) as holder:
        holder.execute("select pg_advisory_lock(%s)", (LOCK,))
        with shop.start(*arguments):
            backend = eventually(lambda: backends(holder, WAITING))[0]
        database.kill(backend)


@contextmanager
def dispatching(shop, inbox="inbox"):
    """Run a dispatcher during the block, and until the queue is empty."""
    with shop.start("dispatch", "--app", f"shop:{inbox}"):
        yield
        eventually_row(shop.connection, "select 1 where not exists (select from seapost.delivery_queue)")


def recover(shop, *command, inbox="inbox"):
    """Kill a job part-way and resume it, then kill the dispatcher in a handler and restart it. Return the job."""
    key, kernel = command[1], Kernel(shop.connection)
    kill_when_stalled(shop, shop.producer, *command, "--case", "INC-1", "--key", key, "--batch-size", "2", "--yes")
    partial = kernel.count("delivery_queue")
    job = shop.done("redelivery", "resume", key)["job"]
    assert 0 < partial < job["processed"] == job["preview"]["total"]
    kill_when_stalled(shop, shop.consumer, "dispatch", "--app", f"shop:{inbox}")
    assert shop.connection.execute("update seapost.delivery_lease set expires_at = '2000-01-01'").rowcount
    with dispatching(shop, inbox):
        pass
    return job


def purge_everything(shop):
    """Archive and purge all events, with the database's clock moved ahead meanwhile."""
    kernel = Kernel(shop.connection)
    clock = kernel.value("select pg_get_functiondef('seapost.clock_now'::regproc)")
    old_events.split(kernel)
    kernel.run("create or replace function seapost.clock_now() returns timestamptz return now() + interval '130 days'")
    archives.export(shop.producer, shop.folder / "archive", before=archives.border() + timedelta(days=1))
    old_events.approve(kernel, kernel.value("select archive_id from seapost.archives"))
    purge(shop.producer)
    kernel.run(clock)
    assert kernel.count("event") == 0


@pytest.mark.scenario
def test_every_effect_exists_once_after_a_bug_a_restore_and_a_replay(shop, database_server):
    """A buggy consumer is fixed, later restored from an old backup, and joined by a new one that needs all history."""
    early = [f"us-{n}" for n in range(10)]
    rejected = [*(f"eu-{n}" for n in range(10)), "slow"]
    late = [f"late-{n}" for n in range(5)]
    code = shop.folder / "shop.py"
    shop.connection.execute(STALL_LATER_BATCHES)
    shop.invoices.execute("create table public.entry (number text not null)")
    shop.invoices.close()

    code.write_text(BUGGY)
    with dispatching(shop):
        shop.append(*early, *rejected)
    records = set(shop.connection.execute("select * from seapost.delivery_quarantine"))
    backup = database_server.copy(shop.consumer)
    try:
        code.write_text(SHOP)
        assert recover(shop, "quarantine", "redeliver", "--reason", "handler_rejected")["processed"] == 11
        assert effects(shop, "invoice") == sorted(early + rejected)
        assert Kernel(shop.connection).count("publication") == 21
        purge_everything(shop)
        with dispatching(shop):
            shop.append(*late)

        shop = replace(shop, consumer=backup, env=shop.env | {"SEAPOST_CONSUMER_DSN": backup.dsn})
        assert effects(shop, "invoice") == early
        job = recover(shop, "destination", "reconcile", "billing")
        assert (job["processed"], job["preview"]["fromArchives"]) == (16, 11)

        code.write_text(SHOP + LEDGER)
        shop.done("routes", "apply", "shop:application", "--consumer")
        shop.done("routes", "apply", "shop:application")
        job = recover(shop, "destination", "replay", "ledger", inbox="ledger")
        assert (job["processed"], job["preview"]["fromArchives"]) == (26, 21)

        assert effects(shop, "invoice") == effects(shop, "entry") == sorted(early + rejected + late)
        assert set(shop.connection.execute("select * from seapost.delivery_quarantine")) == records
        shop.producer.assert_places()
    finally:
        database_server.drop(backup)


def effects(shop, table):
    """The orders in a consumer's table, which has no unique constraint."""
    with psycopg.connect(shop.consumer.dsn) as connection:
        return sorted(number for (number,) in connection.execute(f"table public.{table}"))


@pytest.mark.slow
def test_the_commands_preview_confirm_and_report(folder, database, strict_database, lean_kernel):
    """Nothing changes without a case and a confirmation, and every command answers in JSON."""
    env = {"SEAPOST_DATABASE_DSN": database.dsn, "SEAPOST_DATABASE_ROLE": "seapost_operator"}

    def run(line, answer=""):
        return seapost(*line.split(), "--json", folder=folder, env=env, stdin=answer)

    quarantined(lean_kernel, 3)
    assert run("quarantine redeliver --dry-run --since 2020-01-01").document["preview"]["total"] == 3
    assert run("quarantine redeliver --yes").code == ExitCode.USAGE
    declined = run("quarantine redeliver --case C")
    assert (declined.code, "3 deliveries to queue" in declined.stderr) == (ExitCode.FAILED, True)
    assert lean_kernel.count("redelivery_authorizations") == 0
    grant = run("redelivery authorize ada --case C").document["authorizationId"]
    assert run(f"quarantine redeliver --case C --key k --actor ada --authorization {grant}", "y\n").code == 0
    assert run(f"redelivery revoke {grant}").document["revoked"]
    lean_kernel.acknowledge(*lean_kernel.claim(limit=1))
    env["SEAPOST_CONSUMER_DSN"] = strict_database.dsn
    assert run("destination reconcile billing --dry-run").code == ExitCode.CHECK_FAILED
    lean_kernel.route("2", {"order.placed@1": ("search",)})
    assert run("destination retire billing --case C --yes").document["job"]["processed"] == 2
    assert run("redelivery show k").document["outcomes"] == {"acknowledged": 1, "retired": 2}
    assert [job["kind"] for job in run("redelivery list").document["jobs"]] == ["retire", "redeliver"]
    assert run("redelivery cancel other").code == ExitCode.NOT_FOUND
