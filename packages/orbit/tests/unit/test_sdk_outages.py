"""An outage does not fill the log."""

import logging

import pytest

from orbit.sdk import consuming, outages


@pytest.mark.req("orbit:SDK-01")
def test_a_consumer_warns_of_an_outage_once_a_minute(monkeypatch, caplog):
    """Each failure of a handler is still a warning."""
    caplog.set_level(logging.WARNING)
    report = consuming.Consumption("sub_1", capacity=1, wait=1, on_error=None, backoff=None).report
    for second in range(130):
        monkeypatch.setattr(outages, "monotonic", lambda second=second: second)
        report(None, OSError(second))
    assert caplog.messages == [f"the event connection failed: {second}" for second in (0, 60, 120)]
    for _ in range(2):
        report("event", KeyError())
    assert len(caplog.messages) == 5
