"""`python -m benchmarks.console`: times the console's pages over a million events, and fails if one is slow."""

import argparse
import asyncio
import os
import secrets
import statistics
import sys
import time
from datetime import UTC, datetime, timedelta
from typing import Final
from urllib.parse import urlencode

import httpx
import psycopg

from benchmarks import fill
from benchmarks.events import Measured, kernel_database, prepare
from benchmarks.server import measured_server
from seapost.console import Access, create_console
from seapost.model.deliveries import STATES
from seapost.runtime import EventFilter, Operator, load_settings

SECONDS_MAX: Final = 0.3
REQUESTS: Final = 5
EVENTS_MIN: Final = 1_000
DESTINATION: Final = "one"

_QUARANTINE: Final = """
    select seapost.delivery_quarantine_v4(%(name)s, array_agg(event_id), array_agg(attempt_id), array_agg(token),
        array_agg('schema_invalid'::text), array_agg(null::text), null, null, null, null)
    from seapost.delivery_claim_v5(%(name)s, 1000, 'bench', '1 minute')"""
_RETRY: Final = """
    select seapost.delivery_retry_v3(%(name)s, array_agg(event_id), array_agg(attempt_id), array_agg(token),
        array_agg(interval '1 hour'), array_agg('dependency_unavailable'::text),
        array_agg('handler-KeyError-' || left(md5(event_id::text), 16)), array_agg(true), array_agg(false),
        null, null, null)
    from seapost.delivery_claim_v5(%(name)s, 1000, 'bench', '1 minute')"""
_HISTORY: Final = """
    insert into seapost.audit_record (occurred_at, actor, action, subject_ref)
    select now(), 'bench', 'quarantine.acknowledge', n from generate_series(1, 100000) as n;
    select seapost.projection_register_v2('totals', '1', '{}', '{}', '{}', '{}', 'views@totals@1', 'bench');
    insert into seapost.projection_gap
    select 'totals', '1', 'bench', 'bench', n, 1, 2, now() - n * interval '1 second'
    from generate_series(1, 10000) as n;
    insert into seapost.destination_minute
    select date_trunc('minute', now()) - n * interval '1 minute', d.destination, pg_current_xact_id(), 600, 1,
        (select jsonb_object_agg(k, 30) from generate_series(10, 29) as k)
    from generate_series(0, 1439) as n, (select distinct destination from seapost.delivery_set_member) as d"""


def populate(dsn: str, events: int, *, is_backlog: bool) -> None:
    """Write a day of events: 5% quarantined, 2% retrying, and the rest pending or else mostly acknowledged."""
    with psycopg.connect(dsn, autocommit=True) as connection:
        if is_backlog:
            fill.waiting(connection, DESTINATION, events * 107 // 100, envelope_bytes=64)
        else:
            fill.finished(connection, DESTINATION, events * 85 // 100)
            fill.waiting(connection, DESTINATION, events * 15 // 100)
        for _ in range(0, events * 5 // 100, 1_000):
            connection.execute(_QUARANTINE, {"name": DESTINATION})
        for _ in range(0, events * 2 // 100, 1_000):
            connection.execute(_RETRY, {"name": DESTINATION})
        envelopes = [one.envelope for one in prepare(Measured, 0, 100)]  # filled envelopes are not JSON
        connection.execute("select seapost.outbox_append_v1(%s::bytea[])", (envelopes,))
        connection.execute(_HISTORY)
        connection.execute("vacuum analyze")


async def _pages(operator: Operator) -> dict[str, tuple[str, dict[str, object]]]:
    earlier = datetime.now(UTC) - timedelta(hours=20)
    [newest] = (await operator.events(limit=1)).items
    deep = (await operator.events(EventFilter(until=earlier))).next
    return {
        "overview": ("/", {}),
        "overview of a day": ("/", {"minutes": 1_440}),
        "destination": (f"/destinations/{DESTINATION}", {}),
        "events": ("/events", {}),
        "events, deep page": ("/events", {"cursor": deep}),
        "by id": ("/events", {"id": newest.event_id}),
        "by time": ("/events", {"until": f"{earlier:%Y-%m-%dT%H:%M}"}),
        "by key": ("/events", {"key": newest.aggregate_id}),
        "by type": ("/events", {"type": newest.event_type}),
        "by correlation": ("/events", {"correlation": newest.correlation_id}),
        **{f"by {name}, no match": ("/events", {name: "absent"}) for name in ("key", "type", "correlation")},
        "by key, deep, no match": ("/events", {"key": "absent", "cursor": deep}),
        "event": (f"/events/{newest.event_id}", {}),
        "deliveries": ("/deliveries", {}),
        "deliveries, deep page": ("/deliveries", {"cursor": f"{newest.event_id}/{DESTINATION}"}),
        **{f"deliveries, {state}": ("/deliveries", {"state": state}) for state in STATES},
        **{f"deliveries by {name}, no match": ("/deliveries", {name: "absent"}) for name in ("type", "cause")},
        "projection gaps": ("/projections/version", {"name": "totals", "version": "1", "database": "database"}),
        **{name: (f"/{name}", {}) for name in ("routes", "projections", "archives", "retention", "audit")},
        "audit, deep page": ("/audit", {"cursor": 1_000}),
    }


async def measure(dsn: str) -> bool:
    """Print each page's times, which include connecting and rendering; return whether every request was in time."""
    settings = load_settings({"database": {"dsn": dsn, "role": "seapost_operator"}}, environment={})
    token = secrets.token_urlsafe(32)
    transport = httpx.ASGITransport(create_console(settings=settings, access=Access(token=token)))
    headers = {"Authorization": f"Bearer {token}"}
    async with (
        httpx.AsyncClient(transport=transport, base_url="http://localhost", headers=headers) as client,
        Operator(settings=settings).session() as operator,
    ):
        started = time.perf_counter()
        (await client.get("/routes")).raise_for_status()
        slowest = time.perf_counter() - started
        print(f"first request, which compiles the shared templates: {slowest * 1_000:.0f} ms")
        print(f"{'page':<32}{'median ms':>10}{'max ms':>8}")
        for name, (path, query) in (await _pages(operator)).items():
            times: list[float] = []
            for _ in range(REQUESTS):
                started = time.perf_counter()
                (await client.get(f"{path}?{urlencode(query)}", follow_redirects=True)).raise_for_status()
                times.append(time.perf_counter() - started)
            slowest = max(slowest, *times)
            print(f"{name:<32}{statistics.median(times) * 1_000:>10.0f}{max(times) * 1_000:>8.0f}")
        pages, cursor = 1, None
        while cursor := (await operator.events(EventFilter(key="absent"), cursor=cursor)).next:
            pages += 1
    print(f"searching all events for an absent key takes {pages} pages")
    print(f"slowest request {slowest * 1_000:.0f} ms; the limit is {SECONDS_MAX * 1_000:.0f} ms")
    return slowest < SECONDS_MAX


def main() -> int:
    """Return 1 if any request takes 300 ms or more."""
    parser = argparse.ArgumentParser(prog="benchmarks.console")
    parser.add_argument("--events", type=int, default=1_000_000)
    parser.add_argument("--backlog", action="store_true", help="leave that many events pending")
    arguments = parser.parse_args()
    events = arguments.events
    if events < EVENTS_MIN:
        parser.error(f"--events must be at least {EVENTS_MIN}")
    with measured_server(os.environ.get("BENCH_DSN") or None) as server, kernel_database(server) as dsn:
        populate(dsn, events, is_backlog=arguments.backlog)
        return int(not asyncio.run(measure(dsn)))


if __name__ == "__main__":
    sys.exit(main())
