"""One late refresh of the gauges says only that the machine is busy."""

from types import SimpleNamespace

import pytest

from seapost.telemetry import sampler
from tests.kit.eventually import eventually_async


@pytest.mark.parametrize(
    ("results", "warnings"),
    [([TimeoutError, None, TimeoutError], 0), ([TimeoutError] * 3, 1), ([OSError], 1), ([OSError, TimeoutError], 1)],
)
async def test_a_timeout_is_logged_only_if_it_repeats(monkeypatch, results, warnings):
    """Any other error is logged at once, and a series of failures only once."""
    logged, left = [], [*results, None]
    monkeypatch.setattr(sampler, "_log", SimpleNamespace(warning=lambda event, **_: logged.append(event)))

    async def read(_gauges):
        if left and (error := left.pop(0)):
            raise error

    async with sampler.Sampler({"routes": read}, every_seconds=0):
        await eventually_async(lambda: not left)
    assert len(logged) == warnings
