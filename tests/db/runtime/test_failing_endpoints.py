"""Customers' dead endpoints are named and given up, and are not reported as the sender's outage."""

import asyncio
import json
import socket
from datetime import timedelta

import pytest

import seapost
from seapost import runtime
from seapost.database.pool import open_pool
from seapost.dispatcher import heartbeat
from seapost.model.causes import advice_for, cause_of
from seapost.runtime.serving.monitor import outbox_sampler
from seapost.telemetry.metrics import Metrics
from tests.db.runtime.test_endpoints import LOOKUPS, declare, find, shop
from tests.kit import commands, old_events
from tests.kit.clock import Clock
from tests.kit.eventually import eventually_async
from tests.kit.residue import row_counts
from tests.kit.telemetry import values
from tests.kit.webhooks import status

pytestmark = pytest.mark.req("WHK-07")

DAY = 86_400
GUIDE = {
    "backoff_min_seconds": 0.1,
    "backoff_base_seconds": 1,
    "backoff_max_seconds": 21_600,
    "retire_after_seconds": 3 * DAY,
}
_BUSY = """select exists (select from seapost.delivery_lease) or not exists (select from seapost.live_dispatchers)
    or exists (select from seapost.delivery_ready where available_at <= seapost.clock_now() and not blocked)"""
_TURNED_AWAY = """select exists (select from seapost.delivery_ready as r
    join seapost.delivery_attempt_finish as f using (event_id)
    where r.endpoint is null and f.error_ref = 'lookup_waiting')"""


@pytest.fixture
def clock(database, monkeypatch):
    """The database's time stands still, and heartbeats follow it quickly."""
    monkeypatch.setattr(heartbeat, "REPORT_SECONDS", 0.05)
    monkeypatch.setattr(heartbeat, "CHECK_SECONDS", 0.05)
    return Clock(database.connect(autocommit=True))


async def observe(database, site):
    """Once nothing is due: the diagnosis, the age that `SeapostDeliveriesLate` reads, and the failing endpoints."""
    await eventually_async(lambda: not site.one(_BUSY), deadline_seconds=60)
    metrics = Metrics()

    def shown(name):
        return values(metrics.exposition(), f"seapost_{name}", destination="hooks")

    async with (
        open_pool(database.dsn, part="dispatcher", role="seapost_dispatcher") as pool,
        outbox_sampler(pool, ["hooks"], every_seconds=60, metrics=metrics),
    ):
        await eventually_async(lambda: shown("destination_diagnosis"))
        [late], [failing] = shown("delivery_late_seconds"), shown("endpoints_failing")
    return (await runtime.Operator(settings=site.settings()).status("hooks")).diagnoses["hooks"], late, failing


@pytest.mark.scenario
@pytest.mark.parametrize("ordered", [False, True])
async def test_dead_endpoints_get_a_warning_that_names_them(database, clock, ordered, tmp_path):
    """Also when no other event has been sent for an hour, and when their later events wait for their keys."""
    async with shop(database, ordered=ordered, **GUIDE) as site:
        site.add("dead")
        site.answers["dead"] = status(404)
        site.notify("dead", 2, key="dead", revision="next")
        site.notify("disabled")
        await observe(database, site)
        clock.advance(3_600)
        found, late, failing = await observe(database, site)
    assert (found.code, found.severity, late, failing) == ("endpoints_failing", "warning", 0, 2)
    assert f"dead ({1 if ordered else 2} waiting, http-404)" in found.message
    assert "`url`" not in found.advice
    shown = json.loads(commands.seapost("status", "--json", "--dsn", database.dsn, folder=tmp_path).stdout)
    listed = {one["endpoint"]: one["cause"] for one in shown["destinations"][0]["failingEndpoints"]}
    assert listed == {"dead": "http-404", None: "no_endpoint"}


@pytest.mark.scenario
@pytest.mark.parametrize(("cause", "advice"), [("unreachable", "could not connect"), ("timeout", "in time")])
async def test_what_waits_for_a_dead_endpoint_has_its_cause(database, clock, cause, advice):
    """Also a delivery that was never sent, because the circuit breaker is open. It uses no attempt."""
    async with shop(database, breaker_failures=1, breaker_open_seconds=300, timeout_seconds=3, **GUIDE) as site:
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            site.add("dead", f"http://127.0.0.1:{closed.getsockname()[1]}" if cause == "unreachable" else None)
            site.answers["dead"] = "hang"
            for _ in range(2):
                clock.advance(600)
                site.notify("dead")
                found, _, _ = await observe(database, site)
        assert f"dead (2 waiting, {cause})" in found.message
        errors = site.admin.execute("select last_error_code, last_error_ref from seapost.outbox_deliveries").fetchall()
        assert [(code, cause_of(code, reference)) for code, reference in errors] == [("capacity_protected", cause)] * 2
        assert site.one("select sum(failure_count) from seapost.delivery_ready") == 1
    assert advice in advice_for("capacity_protected", cause)


async def test_a_malformed_endpoint_is_named_and_a_postponed_lookup_is_not_late(database, clock, caplog):
    """Neither is an outage. Python's logging gets the lookup's error, without the URL."""

    def lookup(transaction, event):
        if event.to == "later":
            raise seapost.Retry("suspended", after_seconds=DAY)
        return find(transaction, event)

    async with shop(database, seapost.EndpointLookup(lookup), **GUIDE) as site:
        site.add("typo", "http://user:hunter2@127.0.0.1/")
        site.notify("typo")
        site.notify("later")
        await observe(database, site)
        clock.advance(3_600)
        found, late, failing = await observe(database, site)
    assert (found.code, found.severity, late, failing) == ("endpoints_failing", "warning", 0, 2)
    assert "typo (1 waiting, lookup-InvalidEndpoint)" in found.message
    [logged] = {one.seapost["reason"] for one in caplog.records if "dispatcher.lookup_failed" in one.getMessage()}
    assert logged.startswith("endpoint typo: url:")
    assert "hunter2" not in caplog.text


async def test_a_delivery_waits_for_its_endpoint_also_after_a_crash_or_a_release(database, clock):
    """Neither is a failure of its own, so its age is still not the sender's."""
    async with shop(database, run=False, **GUIDE) as site:
        site.add("dead")
        site.answers["dead"] = status(404)
        async with runtime.Worker(declare(LOOKUPS["sync"]), settings=site.settings()):
            await site.failed(site.notify("dead"), "http-404")
        claim = "select event_id, attempt_id, token from seapost.delivery_claim_v5('hooks', 1, 'a', '1 s', null, %s)"
        release = """select seapost.delivery_retry_v3(
            'hooks', array[%s], array[%s::bigint], array[%s], '{0}', '{worker_stopped}', '{null}', '{f}', '{f}',
            null, null, null)"""
        clock.advance(3_600)
        assert site.admin.execute(claim, [False]).fetchall()
        clock.advance(2)
        site.admin.execute("select seapost.delivery_recover_v2(10, '0', null)")
        site.admin.execute(release, site.admin.execute(claim, [True]).fetchone())
        listed = site.admin.execute("select endpoint, error_code from seapost.destination_endpoints_v1('hooks')")
        assert listed.fetchall() == [("dead", "worker_stopped")]


@pytest.mark.scenario
@pytest.mark.parametrize("fault", ["lookup", "network"])
async def test_a_dead_endpoint_hides_no_fault_of_the_sender(database, clock, fault):
    """The lookup raises, or every endpoint that is tried fails. The age is that of the fault."""

    def lookup(transaction, event):
        return find(transaction, event) if event.to == "dead" or fault == "network" else {}[event.to]

    async with shop(database, seapost.EndpointLookup(lookup), **GUIDE) as site:
        for name in ("dead", "a", "b", "c"):
            site.add(name)
            site.answers[name] = b""
        site.notify("dead")
        await observe(database, site)
        clock.advance(DAY + 1)
        for name in "abc":
            site.notify(name)
        await observe(database, site)
        clock.advance(600)
        found, late, _ = await observe(database, site)
    assert (found.severity, late) == ("error", 600)
    assert found.cause == {"lookup": "lookup-KeyError", "network": "disconnected"}[fault]


@pytest.mark.scenario
@pytest.mark.req("RET-12")
@pytest.mark.timeout(300)
async def test_a_month_with_dead_endpoints_has_flat_storage_and_no_critical_alert(database, clock):
    """Each of 950 endpoints gets an event every ten days, and each of 50 dead ones every second day."""

    def lookup(transaction, event):
        if event.to.startswith("deleted"):
            raise seapost.Retire("the endpoint was deleted")
        return find(transaction, event)

    answers = {str(code): status(code) for code in (301, 401, 404, 410, 500, 503)} | {"cut": b""}
    dead = [f"{way}-{number}" for number in range(5) for way in (*answers, "refused", "disabled", "deleted")]
    healthy, history = [f"ok-{number}" for number in range(950)], []
    endpoints = seapost.EndpointLookup(lookup, on_gone=LOOKUPS["sync"].on_gone)
    async with shop(database, endpoints, breaker_open_seconds=0.01, **GUIDE) as site:
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            for name in (*healthy, *dead):
                way = name.partition("-")[0]
                site.add(name, f"http://127.0.0.1:{closed.getsockname()[1]}" if way == "refused" else None)
                site.answers[name] = answers.get(way, status(204))
            site.admin.execute("update endpoint set enabled = false where id like 'disabled%'")
            site.admin.execute("create index on endpoint (id)")
            maintenance = {"delete_after_days": 7, "horizon_days": 14}  # by default, keys are kept for the whole month
            deleting = {"database": {"dsn": database.dsn}, "maintenance": maintenance}
            for day in range(30):
                with site.admin.transaction():
                    for name in healthy[day % 10 :: 10] + dead * (day % 2 == 0):
                        site.notify(name, event_id=old_events.identifier(clock.now))
                found, late, failing = await observe(database, site)
                while site.one(_TURNED_AWAY):  # a slow machine postpones some lookups, and this clock stands still
                    clock.advance(10)
                    found, late, failing = await observe(database, site)
                assert (found.code, found.severity, late) == ("endpoints_failing", "warning", 0), (day, found)
                assert failing >= 36, day  # those whose lookup finds nothing count as one
                reports = await asyncio.to_thread(runtime.maintain, settings=runtime.load_settings(deleting))
                assert reports["database"].problems == []
                history.append(row_counts(site.admin))
                clock.advance(DAY)
            await observe(database, site)
        oldest = site.one("select min(created_at) from seapost.outbox_events")
    assert clock.now - oldest <= timedelta(days=13)
    assert sum(one.line.startswith("POST /ok-") for one in site.requests) == 3 * len(healthy)
    for table in ("event", "delivery_ready", "delivery_attempt_finish"):  # retries are at random times
        early, late = (max(one[f"seapost.{table}"] for one in days) for days in (history[12:21], history[21:]))
        assert 0 < late <= 1.1 * early, table
    grown = {table for table, rows in history[28].items() if rows > 1.1 * history[18].get(table, 0) + 100}
    assert grown == set()
