"""An idle consumer tells a busy machine from a broker that is down."""

import pytest

from seapost.transport.nats import connection, listener, streams
from tests.kit.broker import Recorder
from tests.kit.eventually import eventually_async


@pytest.mark.parametrize(("timeouts", "warnings"), [(1, []), (2, ["the server did not answer in time"])])
async def test_only_a_repeated_timeout_of_the_idle_check_is_reported(deployment, monkeypatch, timeouts, warnings):
    """A process that was paused finds its timeout expired, although the server has answered."""
    monkeypatch.setattr(listener, "PULL_SECONDS", 0.02)
    monkeypatch.setattr(listener, "CHECK_SECONDS", 0)
    checks, reported = [], []

    async def check(_stream):
        checks.append(None)
        if len(checks) <= timeouts:
            raise TimeoutError

    async with deployment.listener(Recorder()):
        monkeypatch.setattr(connection.Connection, "report", lambda _, reason: reported.append(reason))
        monkeypatch.setattr(streams.Stream, "ensure_consumer", check)
        await eventually_async(lambda: len(checks) > timeouts + 1)
        assert reported == warnings
