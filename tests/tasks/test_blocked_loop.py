"""An `async def` that blocks the event loop delays its process's other jobs, and repeats none."""

import pytest

import seapost
from seapost.inbox.effects import ownership
from seapost.runtime import Receiver, Worker, load_settings
from seapost.runtime.keys import ensure_pair
from tests.kit.eventually import eventually, eventually_async
from tests.kit.fleet import WAYS
from tests.kit.serving import serving

pytestmark = pytest.mark.req("DLV-26")

TASKS = """
jobs = seapost.Queue()

@jobs.task
def mail(gate: str):
    note("mail")
    wait(gate)

@jobs.task
async def report(gate: str):
    note("report")
    if "HEALTHY" not in os.environ:
        wait(gate)
"""
AGE = "select 1 from seapost.delivery_attempt_start having max(started_at) < now() - interval '7 s'"


class Reported(seapost.Event, type="blocked.reported@1"):
    """An event."""


@pytest.mark.slow
@pytest.mark.parametrize("fleet", WAYS, indirect=True)
def test_a_blocked_loop_loses_no_lease(fleet):
    """The block outlasts two leases and the calls' timeouts, while another worker waits. The mail also outlasts it."""
    fleet.deploy(TASKS, "lease_seconds = 3\ntimeout_seconds = 5")
    fleet.worker()
    fleet.enqueue("mail", "sent")
    fleet.notes(1)
    [report] = fleet.enqueue("report", "written")
    fleet.notes(2)
    fleet.worker(HEALTHY="1").logged("dispatcher.started")
    eventually(lambda: fleet.column(AGE))
    fleet.open("written")
    eventually(lambda: fleet.names["report"].result(fleet.connection, report).state == "succeeded")
    fleet.open("sent")
    fleet.finish()
    assert fleet.notes() == ["mail", "report"]
    assert fleet.column("select attempt_count from seapost.outbox_deliveries") == [1, 1]


@pytest.mark.slow
@pytest.mark.parametrize("fleet", WAYS, indirect=True)
def test_a_dead_loop_gives_its_leases_up(fleet):
    """Another worker takes over after ten leases."""
    fleet.deploy(TASKS, "lease_seconds = 0.5")
    dead = fleet.worker()
    fleet.enqueue("report", "never")
    fleet.notes(1)
    fleet.worker(HEALTHY="1")
    fleet.finish()
    assert (fleet.notes(), dead.is_running) == (["report", "report"], True)


@pytest.mark.parametrize("is_pooled", [False, pytest.param(True, marks=pytest.mark.scenario)])
async def test_a_blocked_receiver_keeps_its_event_until_it_counts_as_dead(
    request, database, monkeypatch, tmp_path, is_pooled
):
    """The function asks what another receiver would ask before it starts the event."""
    monkeypatch.setattr(ownership, "LEASE_SECONDS", 1.0)
    shop, inbox, seen = seapost.Application("shop"), seapost.Inbox("reports"), []
    connection = database.connect(autocommit=True)

    def expiry(event_id):
        query = (
            "select o.expires_at from seapost.inbox_owners_v2(%s, %s, false)"
            " join seapost.inbox_owner as o using (event_id)"
        )
        return connection.execute(query, [inbox.key, [event_id]]).fetchone()

    @inbox.effect(Reported)
    async def block(_event, received):
        first = eventually(lambda: expiry(received.event_id))
        eventually(lambda: (expiry(received.event_id) or first) > first)
        seen.append("renewed")
        monkeypatch.setattr(ownership, "BLOCKED_SECONDS_MAX", 0.0)
        eventually(lambda: not expiry(received.event_id))
        seen.append("expired")

    shop.route(Reported, inbox)
    database.route(shop)
    with connection.transaction():
        seapost.append(connection, Reported())
    dsn = request.getfixturevalue("pgbouncer_plain").dsn(database.dsn) if is_pooled else database.dsn
    ensure_pair(key := tmp_path / "key", public := tmp_path / "public")
    values = {
        "database": {"dsn": dsn},
        "workload": {"private_key_file": key},
        "receiver": {"public_key_files": [public]},
    }
    async with serving(Receiver(inbox, settings=load_settings(values, environment={}))) as url:
        values["destinations"] = {"reports": {"url": url, "allow_networks": ["127.0.0.1"]}}
        async with Worker(settings=load_settings(values, environment={})):
            await eventually_async(lambda: seen)
    assert seen == ["renewed", "expired"]
