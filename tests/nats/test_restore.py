"""A restored consumer is detected over NATS."""

import pytest

from seapost.runtime.cli.exit_codes import ExitCode
from tests.kit.restores import site

__all__ = ["site"]
pytestmark = [pytest.mark.req("RTY-07"), pytest.mark.usefixtures("deployment")]


@pytest.mark.scenario
async def test_a_restored_consumer_is_held(site, nats_server, prefix):
    """It gets no event until reconciliation has sent what it lost."""
    await site.deliver("a1")
    backup = site.backup(site.consumer)
    async with site.running(url=nats_server.url, nats_prefix=prefix):
        site.append("a2", "b1")
        await site.drained()
        site.append("a3")
        await site.drained()
        site.restore(site.consumer, backup)
        site.append("a4")
        await site.noticed()
        assert site.applied() == ["a1"]
        done = await site.reconcile()
        await site.drained()
    assert (done.code, site.applied("a")) == (ExitCode.DONE, ["a1", "a2", "a3", "a4"])
