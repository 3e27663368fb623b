"""The horizons in `seapost retention plan`."""

from contextlib import ExitStack
from typing import Any, Final, NamedTuple

import psycopg

from seapost.database.pool import part_dsn
from seapost.database.sessions import SessionOptions, connect
from seapost.model.errors import SeapostError
from seapost.runtime.cli.output import Block, Table
from seapost.runtime.databases import dsn_of
from seapost.runtime.settings import DatabaseSettings, Settings
from seapost.store import horizons as store
from seapost.upkeep.deletion import default_horizon
from seapost.upkeep.horizon import describe, holders_of, time_of

_SECTIONS: Final = ("database", "consumer")


class HorizonReport(NamedTuple):
    """The horizons as JSON fields and as text. It is incomplete if a database could not be read."""

    document: dict[str, object]
    blocks: list[Block]
    is_complete: bool


def horizon_report(connection: psycopg.Connection[Any], settings: Settings, section: str) -> HorizonReport:
    """The horizons of the connected database and, if `horizon_days` is set, of the other one."""
    given, unread = settings.maintenance, list[str]()
    days = given.horizon_days or (given.delete_after_days and default_horizon(given.delete_after_days))
    with ExitStack() as stack:
        connections = {section: connection}
        for name, database in _others(settings, section).items() if days else ():
            options = SessionOptions(database.timeouts, database.role, database.behind_pooler)
            try:
                other = stack.enter_context(connect(part_dsn(dsn_of(database), "retention"), options, autocommit=True))
                store.horizons(other, None)
                connections[name] = other
            except (SeapostError, psycopg.Error) as error:
                unread.append(f"cannot read {name}, so horizons or their causes may be missing: {error}")
        found = [
            (name, one, holders_of(connections[name], one, list(connections.values())))
            for name in _SECTIONS
            if name in connections
            for one in store.horizons(connections[name], days)
        ]
    seen = {(one.consumer, one.event_id) for _, one, _ in found}
    found += [("(announced)", one, []) for one in store.announced(connection) if one[:2] not in seen]
    documents: list[object] = []
    rows: list[tuple[object, ...]] = []
    for name, one, holders in found:
        at = None if one.event_id is None else time_of(one.event_id)
        documents.append(
            {"database": name, "consumer": one.consumer, "eventId": one.event_id, "at": at, "targetAt": one.expiry}
            | {"exemption": one.exemption, "heldBy": [_holder(holder) for holder in holders]}
        )
        cause = one.exemption or ", ".join(dict.fromkeys(holder.reason for holder in holders))
        rows.append((name, one.consumer or "(purged events)", at, one.expiry, cause or None))
    blocks: list[Block] = [describe(holder) for _, _, holders in found for holder in holders]
    if days or any(one.event_id for _, one, _ in found):
        blocks.insert(0, Table(("database", "consumer", "horizon", "target", "held back by"), rows))
    return HorizonReport({"horizons": documents, "unread": unread}, [*blocks, *unread], not unread)


def _others(settings: Settings, section: str) -> dict[str, DatabaseSettings]:
    both = {"database": settings.database, "consumer": settings.consumer}
    others = {} if settings.is_one_database else {name: one for name, one in both.items() if name != section}
    for number, dsn in enumerate(settings.maintenance.producer_dsns, start=1):
        others[f"producer {number}"] = DatabaseSettings(dsn=dsn)
    return {name: one for name, one in others.items() if one.dsn or one.embedded}


def _holder(one: store.Holder) -> dict[str, object]:
    return {"destination": one.destination, "reason": one.reason, "eventId": one.event_id, "count": one.event_count}
