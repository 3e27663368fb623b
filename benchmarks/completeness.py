"""`make bench-proof`: what a proof of completeness costs for a million events of a hundred thousand aggregates.

The events, their receipts and the view are written straight into the tables, each as a fold would have left it; a proof
that does not call them complete fails the run.
"""

import argparse
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

import psycopg

from benchmarks import meters
from benchmarks.accounts import accounts, fill, install
from benchmarks.server import fresh_database, measured_server
from benchmarks.settings import Settings
from seapost.database.installer import migrate
from seapost.projections.completeness import compare, prove
from seapost.projections.projection import Projection
from seapost.telemetry import logging

EVENTS: Final = 1_000_000
REVISIONS: Final = 10
CURRENT: Final = "verified_current"


_RECEIPTS: Final = """
    insert into seapost.inbox_receipt (event_id, committed_at, event_digest, consumer, receipt_ref, receipt_candidate)
    select e.event_id, now(), e.digest, %(key)s, %(key)s || ':' || e.event_id, convert_to(format(
        '{"consumerName":"accounts","destination":"accounts","eventEnvelopeDigestAlgorithmVersion":"jcs-sha256-v1",'
        '"eventEnvelopeSha256":"%%s","eventId":"%%s","eventSchemaVersion":"1","eventType":"account.moved@1",'
        '"projectionAppliedReceiptDigestAlgorithmVersion":"jcs-sha256-v1","projectionAppliedReceiptSchemaVersion":"1",'
        '"projectionName":"accounts","projectionVersion":"1"}', encode(e.digest, 'hex'), e.event_id), 'UTF8')
    from seapost.event as e order by e.event_id"""

_SUMS: Final = """
    insert into seapost.projection_written_sum (fact, fact_key, slot, row_count, hash_sum)
    select 'receipt', i.consumer, 0, count(*),
        sum(hash_record_extended(row (i.event_id, i.committed_at, i.event_digest, i.receipt_ref, i.receipt_digest), 1))
    from seapost.inbox_receipt as i group by i.consumer"""

_AGGREGATES: Final = """
    insert into seapost.projection_aggregate (projection_name, projection_version, producer, aggregate_kind,
        aggregate_id, revision, last_event_id)
    select distinct on (e.aggregate_id) 'accounts', '1', 'bench', e.aggregate_kind, e.aggregate_id,
        e.aggregate_revision, e.event_id
    from seapost.event as e order by e.aggregate_id, e.aggregate_revision desc"""

_VIEW: Final = """
    insert into public.balance_1
    select a.aggregate_id, a.revision from seapost.projection_aggregate as a"""


def fold(connection: psycopg.Connection[Any], projection: Projection) -> None:
    """Write everything that folding the events leaves behind."""
    with connection.transaction():
        connection.execute("select set_config('seapost.projection', 'accounts@1', true)")  # the watch counts it
        for statement in (_RECEIPTS, _SUMS, _AGGREGATES, _VIEW):
            connection.execute(statement, {"key": projection.inbox.key})
    connection.execute("vacuum analyze")


@dataclass(frozen=True, slots=True)
class Took:
    """What one way to ask costs.

    Attributes:
        seconds: on the clock, which whatever else the machine does slows down.
        cpu_seconds: of the one server process that did the work; None where it cannot be seen from here.
    """

    name: str
    seconds: float
    cpu_seconds: float | None


def measure(dsn: str, events: int) -> list[Took]:
    """Each way to ask, by one process of the server, in a database of its own."""
    projection = accounts()
    with fresh_database(dsn) as database:
        migrate(database)
        with psycopg.connect(database, autocommit=True) as connection:
            install(connection, "1")
            fill(connection, events, revisions=REVISIONS)
            fold(connection, projection)
            connection.execute("set max_parallel_workers_per_gather = 0")  # the time of further ones is not seen
            ways: list[tuple[str, Callable[[], bool]]] = [
                ("first prove", lambda: prove(connection, projection).is_complete),
                ("prove", lambda: prove(connection, projection).is_complete),
                ("status", lambda: compare(connection, projection).snapshot_currency == CURRENT),
                ("prove --rehash", lambda: prove(connection, projection, rehash=True).is_complete),
            ]
            return [_took(connection, name, ask) for name, ask in ways]


def _took(connection: psycopg.Connection[Any], name: str, ask: Callable[[], bool]) -> Took:
    process_id = connection.info.backend_pid
    start, before = time.monotonic(), meters.cpu_seconds(process_id)
    if not ask():
        message = f"{name} does not find the events complete"
        raise AssertionError(message)
    seconds, after = time.monotonic() - start, meters.cpu_seconds(process_id)
    return Took(name, seconds, None if before is None or after is None else after - before)


def main(arguments: list[str] | None = None) -> int:
    """Fill, ask, print."""
    parser = argparse.ArgumentParser(prog="benchmarks.completeness")
    parser.add_argument("--events", type=int, default=EVENTS)
    options = parser.parse_args(arguments)
    logging.configure("error")
    with measured_server(Settings.from_environment(quick=True).dsn) as dsn:
        found = measure(dsn, options.events)
    print(f"{options.events:,} events, seconds on the clock and of one server process:")
    for one in found:
        cpu = "not seen" if one.cpu_seconds is None else f"{one.cpu_seconds:.1f}"
        print(f"{one.name:16}{one.seconds:8.1f}{cpu:>10}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
