"""How an idle dispatcher polls, and registers for notifications on its LISTEN connection (`functions/dispatcher/`)."""

from typing import Any

import psycopg

from seapost.store.calls import call_async


async def sleep(connection: psycopg.AsyncConnection[Any], destination: str) -> bool:
    """Register this session as sleeping for the destination; on False, the caller must claim again instead."""
    [(declared,)] = await call_async(connection, "select seapost.dispatcher_sleep_v1(%s)", (destination,))
    return declared


async def wake(connection: psycopg.AsyncConnection[Any], destination: str) -> bool:
    """Undo `sleep`; return False if this session was not registered."""
    [(withdrawn,)] = await call_async(connection, "select seapost.dispatcher_wake_v1(%s)", (destination,))
    return withdrawn


async def due(connection: psycopg.AsyncConnection[Any], destinations: list[str]) -> list[str]:
    """Those of the destinations for which a claim may find work."""
    rows = await call_async(connection, "select seapost.dispatcher_due_v1(%s::text[])", (destinations,))
    return [name for (name,) in rows]
