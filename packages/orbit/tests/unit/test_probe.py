"""The query that a server's connections share."""

import pytest

from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.server.ws.probe import Probe
from tests.kit.eventually import eventually_async


@pytest.mark.req("orbit:WSS-08")
@pytest.mark.parametrize(("code", "expected"), [(ErrorCode.SERVICE_BUSY, {1}), (ErrorCode.SERVICE_NOT_READY, {1, 2})])
async def test_a_failure_wakes_all_watchers_unless_the_database_is_busy(code, expected):
    """Either way the probe goes on."""
    rounds, woken = [], set()

    async def select(keys):
        rounds.append(keys)
        if len(rounds) == 1:
            raise OrbitError(code)
        return [1]

    probe = Probe(select, 0.01)
    with probe.watching(lambda: 1, lambda: woken.add(1)), probe.watching(lambda: 2, lambda: woken.add(2)):
        await eventually_async(lambda: len(rounds) > 1)
    assert woken == expected
