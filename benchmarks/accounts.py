"""The view that the measurements of projections fold: one balance for each account, in two versions side by side."""

from collections.abc import Sequence
from typing import Any, Final

import psycopg
from psycopg import sql

from seapost.contracts.events import Event
from seapost.model.delivery_set import ProjectionTarget
from seapost.outbox.application import Application, Destination
from seapost.projections.folded import Folded
from seapost.projections.projection import Projection
from seapost.projections.rebuild import Rebuild, RebuildReport, RebuildSettings

NAME: Final = "accounts"
CHUNK: Final = 200_000


class Moved(Event, type="account.moved@1", producer="bench", aggregate="account"):
    """A movement of an account."""

    amount: int


def table_of(version: str) -> str:
    """Where a version keeps its balances."""
    return f"balance_{version}"


def accounts(version: str = "1") -> Projection:
    """A version of the projection, folded by one statement for each batch."""
    projection = Projection(NAME, version, tables=(f"public.{table_of(version)}",))
    statement = sql.SQL(
        "insert into public.{table} as t select * from unnest(%s::text[], %s::bigint[])"
        " on conflict (account) do update set balance = t.balance + excluded.balance"
    ).format(table=sql.Identifier(table_of(version)))

    @projection.on_many(Moved)
    def fold(transaction: psycopg.Connection[Any], items: Sequence[Folded]) -> None:
        rows: dict[str, int] = {}
        for item in items:
            assert isinstance(item.event, Moved)  # noqa: S101 - the only event it is registered for
            rows[item.key.id] = rows.get(item.key.id, 0) + item.event.amount
        transaction.execute(statement, (list(rows), list(rows.values())))

    _ = fold
    return projection


def definition(version: str, *, projection_version: str) -> bytes:
    """The candidate of the delivery set whose events freeze a version of the projection."""
    application = Application("bench")
    application.route(Moved, Destination(NAME, projection=ProjectionTarget(NAME, projection_version)))
    return application.definition(version).candidate_bytes()


def install(connection: psycopg.Connection[Any], *versions: str) -> None:
    """Make the versions known, each with its table; new events are for the first one."""
    for version in versions:
        table = sql.Identifier(table_of(version))
        connection.execute(
            sql.SQL("create table public.{} (account text primary key, balance bigint not null)").format(table)
        )
        connection.execute(sql.SQL("grant select, insert, update on public.{} to seapost_consumer").format(table))
        accounts(version).register(connection, actor="bench")
    candidate = definition("1", projection_version=versions[0])
    connection.execute("select seapost.delivery_set_register_v1(%s, 'bench', 'bench')", (candidate,))
    connection.execute("select seapost.delivery_set_activate_v1('1', sha256(%s::bytea), 'bench')", (candidate,))


def rebuild(dsn: str, version: str, *, workers: int = 2) -> RebuildReport:
    """Fold everything that a version lacks, as a consumer."""
    settings = RebuildSettings(workers=workers, role="seapost_consumer")
    return Rebuild(accounts(version), dsn, actor="bench", settings=settings).run()


_EVENTS: Final = """
    insert into seapost.event (event_id, definition_id, mandatory_count, created_at, occurred_at, aggregate_revision,
        event_type, schema_version, aggregate_kind, aggregate_id, envelope)
    select i.event_id, 1, 1, m.moment, m.moment, a.revision, 'account.moved@1', '1', 'account', a.id,
        convert_to(format('{"aggregate":{"id":"%%s","kind":"account","revision":%%s},"correlation":{"correlationId":'
            '"%%s"},"eventId":"%%s","eventSchemaVersion":"1","eventType":"account.moved@1","occurredAt":"%%s","payload":'
            '{"amount":1},"producer":"bench","tenant":{"tenantId":"acme","tenantKind":"organization",'
            '"workspaceId":"main"}}', a.id, a.revision, i.event_id, i.event_id,
            to_char(m.moment at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')), 'UTF8')
    from generate_series(%(first)s::bigint, %(last)s::bigint) as n
    cross join lateral (select 1767225600000 + n as milliseconds) as t
    cross join lateral (select to_timestamp(t.milliseconds / 1000.0) as moment) as m
    cross join lateral (select 'account-' || (n - 1) %% %(accounts)s as id,
        (n - 1) / %(accounts)s + 1 as revision) as a
    cross join lateral (select (lpad(to_hex(t.milliseconds), 12, '0') || '7000b'
        || lpad(to_hex(n), 15, '0'))::uuid as event_id) as i"""

_DELIVERIES: Final = """
    insert into seapost.delivery (event_id, created_at, member_id, destination)
    select e.event_id, e.created_at, 1, 'accounts' from seapost.event as e"""


def fill(connection: psycopg.Connection[Any], events: int, *, revisions: int) -> None:
    """Write events with this many revisions for each account, and their deliveries, straight into the tables."""
    connection.execute("set synchronous_commit = off")
    for first in range(1, events + 1, CHUNK):
        bounds = {"first": first, "last": min(events, first + CHUNK - 1), "accounts": max(1, events // revisions)}
        connection.execute(_EVENTS, bounds)
    connection.execute(_DELIVERIES)
    connection.execute("reset synchronous_commit")
    connection.execute("vacuum analyze")
