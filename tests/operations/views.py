"""The read model under test, and the old outbox table that is imported into it."""

from collections.abc import Callable

import seapost
from seapost.upkeep import LegacyOutbox
from tests.operations import shop

LEGACY_TABLE = """
create table public.outbox (
    id bigint primary key, kind text not null, key text not null, revision bigint, body json, at timestamptz)"""

loaded: object = None
"""What the `projection` and `bootstrap` commands load."""
LOADED = f"{__name__}:loaded"


def projection(version: int, rejects: Callable[[int, int], bool]) -> seapost.Projection:
    """A version that writes a row per event. `rejects` takes a version and a step."""
    table = f"public.view_{version}"
    built = seapost.Projection(
        shop.VIEW,
        str(version),
        consumer=shop.VIEWS,
        tables=(table,),
        migration=f"create table {table} (n int generated always as identity, step int, key text, kind text);"
        f" grant select, insert on {table} to seapost_consumer",
    )

    def write(transaction, event, key):
        kind = "note" if isinstance(event, shop.OrderNoted) else "change"
        transaction.execute(f"insert into {table} (step, key, kind) values (%s, %s, %s)", (event.step, key, kind))  # noqa: S608
        if rejects(version, event.step):
            raise seapost.Reject(f"a bug\0 at step {event.step}")

    def one(transaction, event, context):
        write(transaction, event, context.received.aggregate.id)

    def many(transaction, items):
        for item in items:
            write(transaction, item.event, item.key.id)

    for event in (shop.OrderChanged, shop.OrderNoted) if shop.takes_notes(version) else (shop.OrderChanged,):
        built.on_many(event)(many) if version % 3 == 0 else built.on(event)(one)
    return built


def notes() -> seapost.Inbox:
    """The consumer that has the notes whether or not a version takes them."""
    inbox = seapost.Inbox(shop.NOTES)
    inbox.consumer(shop.OrderNoted)(lambda _transaction, _event: None)
    return inbox


def legacy(*targets: str) -> type[LegacyOutbox]:
    """The old table's rows become notes, except drafts."""

    class Old(LegacyOutbox):
        name = "old"
        table = "public.outbox"
        columns = {  # noqa: RUF012
            "event_type": "kind",
            "aggregate_id": "key",
            "revision": "revision",
            "occurred_at": "at",
            "payload": "body",
        }
        events = {"Noted": shop.OrderNoted}  # noqa: RUF012
        destinations = targets

    return Old
