"""During a write freeze no handler runs and no attempt is used up; afterwards every driver recovers by itself."""

from contextlib import AsyncExitStack, suppress

import pytest

from seapost.database import checkout
from seapost.database.sqlstates import DatabaseReadOnly
from seapost.model.errors import SeapostError
from tests.conformance.inbox_rig import KINDS, ids, rig_of
from tests.kit.eventually import eventually_async
from tests.kit.server_defaults import frozen


@pytest.mark.scenario(cases=5)
@pytest.mark.parametrize("kind", KINDS)
async def test_an_inbox_started_during_a_freeze_defers_its_events(kind, database, monkeypatch):
    """The first delivery after the freeze succeeds, although the pools connected during it."""
    monkeypatch.setattr(checkout, "READ_ONLY_SECONDS_MAX", 0.3)
    async with AsyncExitStack() as stack:
        admin = database.connect(autocommit=True)  # the rig creates its tables through this earlier session
        monkeypatch.setattr(type(database), "connect", lambda *_, **__: admin)
        with frozen(database.dsn):
            rig = await stack.enter_async_context(rig_of(kind, database))
            await stack.enter_async_context(rig.started(http=True))
            claims = [rig.claim() for _ in range(3)]
            assert await rig.deliver(claims) == ["deferred"] * 3
            assert not rig.calls
            with pytest.raises((SeapostError, DatabaseReadOnly), match="read-only"):
                await rig.receiving.ready()

        async def is_ready():
            with suppress(SeapostError, DatabaseReadOnly):
                await rig.receiving.ready()
                return True

        await eventually_async(is_ready)
        assert await rig.deliver(claims) == ["applied"] * 3
        assert rig.effects(claims) == ids(claims)
