"""An old outbox as somebody may have written it, with planted damage; the same seed gives the same rows.

Envelopes, identifiers and digests are computed here once more, with `rfc8785` itself and none of Seapost's code, so
that a mistake of the take-over cannot agree with its judge.
"""

import json
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from random import Random
from typing import Any, Final
from uuid import UUID

import psycopg
import rfc8785

SOURCE: Final = "old-outbox"
START: Final = datetime(2025, 3, 1, tzinfo=UTC)
DAMAGE_SHARE: Final = 0.02
REVISIONS: Final = 5
PAYLOAD_MAX: Final = 1_048_576

TABLE: Final = """
create table public.old_outbox (
    id bigint primary key,
    uuid text,
    kind text,
    version text,
    order_id text,
    revision bigint,
    account text,
    created_at timestamptz,
    body text,
    sent_at timestamptz,
    sha256 text,
    set_version text,
    set_schema text,
    set_algorithm text,
    set_digest text
)"""

DECLARATION: Final = """
from seapost import Application, Event
from seapost.upkeep.bootstrap.legacy import LegacyOutbox


class OrderPlaced(Event, type="order.placed@1", producer="shop", aggregate="order"):
    total: str
    note: str = ""


class OrderShipped(Event, type="order.shipped@1", producer="shop", aggregate="order"):
    total: str
    note: str = ""


class OldOutbox(LegacyOutbox):
    name = "old-outbox"
    table = "public.old_outbox"
    columns = {
        "event_id": "uuid", "event_type": "kind", "schema_version": "version", "aggregate_id": "order_id",
        "revision": "revision", "tenant_id": "account", "occurred_at": "created_at", "payload": "body",
        "published_at": "sent_at", "digest": "sha256", "definition_version": "set_version",
        "definition_schema_version": "set_schema", "definition_digest_algorithm": "set_algorithm",
        "definition_digest": "set_digest",
    }
    events = {("placed", "1"): OrderPlaced, ("shipped", "1"): OrderShipped}
    destinations = ("billing", "search")
"""
"""The module that a user would write; `DECLARED` names the class in it."""
DECLARED: Final = "declared:OldOutbox"


@dataclass(frozen=True, slots=True)
class Row:
    """One old row in the order of the table's columns."""

    id: int
    uuid: str | None
    kind: str | None
    version: str | None
    order_id: str | None
    revision: int | None
    account: str | None
    created_at: datetime | str | None
    body: str | None
    sent_at: datetime | None = None
    sha256: str | None = None
    set_version: str | None = None
    set_schema: str | None = None
    set_algorithm: str | None = None
    set_digest: str | None = None


@dataclass(frozen=True, slots=True)
class Expected:
    """What must become of a row: `taken`, `repeated` or its class, and for an event its identifier and digest."""

    outcome: str
    fault: str = ""
    event_id: UUID | None = None
    digest: bytes | None = None
    published: bool = False


def _uuid7(random: Random, moment: datetime) -> str:
    milliseconds = int((moment - datetime(1970, 1, 1, tzinfo=UTC)) / timedelta(milliseconds=1))
    text = f"{milliseconds:012x}7{random.getrandbits(12):03x}{8 + random.getrandbits(2):x}{random.getrandbits(60):015x}"
    return str(UUID(text))


def event_id_of(row: Row) -> UUID:
    """The identifier of the event: its own UUIDv7, or old time and hash of source and old identifier."""
    assert row.uuid is not None
    assert isinstance(row.created_at, datetime)
    if row.uuid[14] == "7":
        return UUID(row.uuid)
    bits = f"{int.from_bytes(sha256(rfc8785.dumps([SOURCE, row.uuid])).digest()[:10]):080b}"[
        4:
    ]  # 12 bits, 2 unused, 62 bits
    milliseconds = int((row.created_at - datetime(1970, 1, 1, tzinfo=UTC)) / timedelta(milliseconds=1))
    return UUID(int=int(f"{milliseconds:048b}0111{bits[:12]}10{bits[14:]}", 2))


def digest_of(row: Row) -> bytes:
    """SHA-256 of the canonical envelope that the row is."""
    assert isinstance(row.created_at, datetime)
    assert row.body is not None
    identity = str(event_id_of(row))
    envelope: dict[str, Any] = {
        "eventId": identity,
        "eventType": f"order.{row.kind}@1",
        "eventSchemaVersion": "1",
        "producer": "shop",
        "aggregate": {"kind": "order", "id": row.order_id, "revision": row.revision},
        "tenant": {"tenantKind": "organization", "tenantId": row.account, "workspaceId": "default"},
        "correlation": {"correlationId": identity},
        "occurredAt": row.created_at.strftime("%Y-%m-%dT%H:%M:%S.%fZ"),
        "payload": json.loads(row.body),
    }
    return sha256(rfc8785.dumps(envelope)).digest()


def _good(random: Random, number: int) -> Row:
    """An event as the old code wrote it: any order of names, any white space, any script, often the same moment."""
    moment = START + timedelta(seconds=number // 7, microseconds=random.choice((0, 1, 999_999)))
    document = {
        "total": f"{random.randrange(10**6) / 100:.2f}",
        "note": random.choice(("", "Müller & Söhne", "東京 🗼")),
    }
    names = random.sample(sorted(document), 2)
    identity = _uuid7(random, moment) if random.random() < 0.5 else str(UUID(int=random.getrandbits(128), version=4))
    row = Row(
        id=number,
        uuid=identity,
        kind=random.choice(("placed", "shipped")),
        version="1",
        order_id=f"order-{number // REVISIONS}",
        revision=number % REVISIONS + 1,
        account=f"account-{number % 97}",
        created_at=moment,
        body=json.dumps({name: document[name] for name in names}, ensure_ascii=random.random() < 0.5, indent=1),
        sent_at=moment + timedelta(seconds=2) if random.random() < 0.5 else None,
    )
    return replace(row, sha256=digest_of(row).hex()) if random.random() < 0.2 else row


FAULTS: Final[Mapping[str, tuple[str, Callable[[Row, Row], Row]]]] = {
    "unknown type": ("schema_unsupported", lambda row, _: replace(row, kind="lost")),
    "no type": ("schema_unsupported", lambda row, _: replace(row, kind=None)),
    "unknown version": ("schema_unsupported", lambda row, _: replace(row, version="2")),
    "unknown definition schema": ("definition_unknown", lambda row, _: replace(row, set_schema="7")),
    "unknown definition algorithm": ("definition_unknown", lambda row, _: replace(row, set_algorithm="md5")),
    "unregistered definition": (
        "definition_mismatch",
        lambda row, _: replace(
            row, set_version="1", set_schema="1", set_algorithm="jcs-sha256-v1", set_digest="0" * 64
        ),
    ),
    "digest of something else": ("digest_conflict", lambda row, _: replace(row, sha256=sha256(b"else").hexdigest())),
    "zero digest": ("digest_conflict", lambda row, _: replace(row, sha256="0" * 64)),
    "identifier twice": ("identity_conflict", lambda row, former: replace(row, uuid=former.uuid, sha256=None)),
    "revision twice": (
        "revision_conflict",
        lambda row, former: replace(row, order_id=former.order_id, revision=former.revision, sha256=None),
    ),
    "the same event again": ("repeated", lambda row, former: replace(former, id=row.id)),
    "no order": ("envelope_damaged", lambda row, _: replace(row, order_id=None)),
    "control character": ("envelope_damaged", lambda row, _: replace(row, order_id="order\n1")),
    "no account": ("envelope_damaged", lambda row, _: replace(row, account=None)),
    "revision zero": ("envelope_damaged", lambda row, _: replace(row, revision=0)),
    "no revision": ("envelope_damaged", lambda row, _: replace(row, revision=None)),
    "no time": ("envelope_damaged", lambda row, _: replace(row, created_at=None)),
    "endless time": ("envelope_damaged", lambda row, _: replace(row, created_at="infinity")),
    "time before Christ": ("envelope_damaged", lambda row, _: replace(row, created_at="0044-03-15 12:00:00+00 BC")),
    "year 20000": ("envelope_damaged", lambda row, _: replace(row, created_at="20000-01-01 00:00:00+00")),
    "no payload": ("payload_damaged", lambda row, _: replace(row, body=None)),
    "cut payload": ("payload_damaged", lambda row, _: replace(row, body='{"total": "1')),
    "U+0000": ("payload_damaged", lambda row, _: replace(row, body='{"total": "1\\u0000"}')),
    "half a surrogate pair": ("payload_damaged", lambda row, _: replace(row, body='{"total": "\\ud83d"}')),
    "NaN": ("payload_damaged", lambda row, _: replace(row, body='{"total": NaN}')),
    "name twice": ("payload_damaged", lambda row, _: replace(row, body='{"total": "1", "total": "2"}')),
    "field missing": ("payload_damaged", lambda row, _: replace(row, body='{"note": "1"}')),
    "field unknown": ("payload_damaged", lambda row, _: replace(row, body='{"total": "1", "secret": "x"}')),
    "field mistyped": ("payload_damaged", lambda row, _: replace(row, body='{"total": 1}')),
    "an array": ("payload_damaged", lambda row, _: replace(row, body="[]")),
    "too long": ("payload_damaged", lambda row, _: replace(row, body=json.dumps({"total": "x" * 5 * PAYLOAD_MAX}))),
}
"""Damage → the class it must fall in, and how a good row gets it; the second row is a good one before it."""


def rows(count: int, seed: int, *, first: int = REVISIONS) -> Iterator[tuple[Row, Expected]]:
    """This many rows, with every kind of damage at least once where there is room for it."""
    random = Random(f"{seed}/{first}")
    names = list(FAULTS)
    former: Row | None = None
    for place in range(count):
        row = _good(random, first + place)
        is_due = place % max(2, count // (len(names) + 1)) == 1
        if former is None or not (is_due or random.random() < DAMAGE_SHARE):
            former = row
            yield row, Expected("taken", "", event_id_of(row), digest_of(row), row.sent_at is not None)
            continue
        name = names.pop() if is_due and names else random.choice([one for one in FAULTS if one != "too long"])
        outcome, damage = FAULTS[name]
        damaged = damage(row, former)
        yield damaged, Expected(outcome, name, event_id_of(former) if outcome == "repeated" else None)


def fill(connection: psycopg.Connection[Any], count: int, seed: int, *, first: int = REVISIONS) -> dict[str, Expected]:
    """Write the rows into the old table; return what must become of each, by its key."""
    expected: dict[str, Expected] = {}
    with connection.cursor().copy("copy public.old_outbox from stdin") as copy:
        for row, wanted in rows(count, seed, first=first):
            copy.write_row([getattr(row, name) for name in Row.__dataclass_fields__])
            expected[str(row.id)] = wanted
    return expected
