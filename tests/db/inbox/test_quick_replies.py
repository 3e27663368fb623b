"""Polling for a handler's replies changes neither results nor cancellation."""

import asyncio

import psycopg
import pytest

from seapost.database.statement_monitor import StatementMonitor


@pytest.mark.req("DLV-14")
@pytest.mark.parametrize("turns", [0, 10**9])
async def test_results_errors_and_timeouts_are_the_drivers(database, monkeypatch, turns):
    """Whether every reply is polled for or none, the connection stays usable."""
    monkeypatch.setattr("seapost.database.quick_replies.TURNS_MAX", turns)
    async with await psycopg.AsyncConnection.connect(database.dsn, autocommit=True) as connection:
        with StatementMonitor().attached(connection):
            with pytest.raises(psycopg.errors.DivisionByZero):
                await connection.execute("select 1 / 0")
            deadline = asyncio.timeout(None)
            connection.add_notice_handler(lambda _notice: deadline.reschedule(0))
            with pytest.raises(TimeoutError):
                async with deadline:
                    await connection.execute("do $$ begin raise warning 'started'; perform pg_sleep(600); end $$")
            for text in ("x" * 2_000_000, *"abcdefghij"):
                assert await (await connection.execute("select %s", (text,))).fetchone() == (text,)
