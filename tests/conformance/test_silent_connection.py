"""A connection that a proxy has forgotten is replaced long before the handler's timeout."""

import pytest

from tests.conformance.inbox_rig import ids, rig_of
from tests.kit.drivers.inboxes import INBOXES
from tests.kit.proxy import Proxy, can_vanish


@pytest.mark.scenario(cases=5)
@pytest.mark.skipif(not can_vanish(), reason="needs socket filters: Linux, and on some kernels root")
@pytest.mark.req("DLV-23")
@pytest.mark.parametrize("kind", INBOXES)
async def test_the_event_runs_on_a_new_connection(database, kind, monkeypatch):
    """It gets no failure on the way."""
    with Proxy.before_database(database.dsn) as proxy:
        async with rig_of(kind, database, proxy.dsn(database.dsn)) as rig, rig.started():
            assert await rig.deliver([rig.claim()]) == ["applied"]
            for module in ("link", "scheduling.running"):
                monkeypatch.setattr(f"seapost.inbox.{module}.OWN_STATEMENT_SECONDS", 2.0)
            proxy.vanish()
            proxy.forget()
            claims = [rig.claim()]
            assert await rig.deliver(claims) == ["applied"]
            assert rig.effects(claims) == ids(claims)
