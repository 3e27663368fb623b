"""`Inbox(max_attempts=...)` and the setting that overrides it, in workers and in tests."""

import asyncio
from pathlib import Path

import psycopg
import pytest

import seapost
from seapost.errors import InvalidSetting
from seapost.runtime import Receiver, Worker, load_settings
from seapost.testing import Drained, TestDatabase, run_until_idle


class Due(seapost.Event, type="sync.due@1"):
    """A job that always fails."""


def _failing(database: TestDatabase, limit: int | None) -> tuple[seapost.Inbox, list[bool]]:
    """An inbox with one event waiting, and the `is_last_attempt` of each call."""
    application, inbox, calls = seapost.Application("shop"), seapost.Inbox("jobs", max_attempts=limit), list[bool]()

    @inbox.effect(Due)
    def _(_event: Due, received: seapost.Received) -> None:
        calls.append(received.is_last_attempt)
        raise ConnectionError

    application.route(Due, inbox)
    database.route(application)
    with psycopg.connect(database.dsn) as connection:
        seapost.append(connection, Due())
    return inbox, calls


@pytest.mark.parametrize(("setting", "expected"), [({}, [False, True]), ({"max_attempts": 3}, [False, False, True])])
async def test_a_worker_quarantines_at_the_limit(
    database: TestDatabase, setting: dict[str, int], expected: list[bool]
) -> None:
    """Other settings of the destination leave the declared limit in force."""
    inbox, calls = _failing(database, 2)
    values = {"database": {"dsn": database.dsn}, "destinations": {"jobs": {"backoff_base_seconds": 0.1, **setting}}}
    query = "select from seapost.outbox_deliveries where status = 'quarantined'"
    async with (
        Worker(inbox, settings=load_settings(values)),
        await psycopg.AsyncConnection.connect(database.dsn, autocommit=True) as connection,
        asyncio.timeout(60),
    ):
        while not (await connection.execute(query)).rowcount:  # noqa: ASYNC110 - the state is in the database
            await asyncio.sleep(0.05)
    assert calls == expected


@pytest.mark.parametrize(
    ("declared", "configured", "attempts_max", "expected"),
    [
        (1, None, None, Drained(quarantined=1)),
        (5, None, None, Drained(retried=4, quarantined=1)),
        (5, 2, None, Drained(retried=1, quarantined=1)),
        (5, None, 2, Drained(retried=2, waiting=1)),
        (None, 2, None, Drained(retried=1, quarantined=1)),
        (None, 30, None, Drained(retried=3, waiting=1)),
    ],
)
def test_run_until_idle_honours_the_limit(
    database: TestDatabase,
    tmp_path: Path,
    *,
    declared: int | None,
    configured: int | None,
    attempts_max: int | None,
    expected: Drained,
) -> None:
    """It goes on to a declared limit, unless the test asks for fewer attempts."""
    inbox, calls = _failing(database, declared)
    config = tmp_path / "seapost.toml"
    config.write_text(f"[destinations.jobs]\nmax_attempts = {configured}" if configured else "")
    assert run_until_idle(database, inbox, attempts_max=attempts_max, config=config) == expected
    assert calls == [False] * expected.retried + [True] * expected.quarantined


async def test_a_receiver_warns_of_a_limit(database: TestDatabase, capsys: pytest.CaptureFixture[str]) -> None:
    """Its dispatcher cannot see the inbox."""
    settings = load_settings({"database": {"dsn": database.dsn}, "receiver": {"unauthenticated": True}})
    async with Receiver(_failing(database, 2)[0], settings=settings):
        assert "destinations.jobs.max_attempts" in capsys.readouterr().err


@pytest.mark.parametrize("limit", [0, True, "3", 1_000_001])
def test_an_invalid_limit_is_refused(limit: int) -> None:
    """The error names the argument and its range."""
    with pytest.raises(InvalidSetting, match="max_attempts: must be an integer from 1 to"):
        seapost.Inbox("jobs", max_attempts=limit)
