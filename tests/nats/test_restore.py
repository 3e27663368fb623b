"""A restored consumer is detected over NATS."""

from datetime import timedelta

import pytest

from seapost.runtime.cli.exit_codes import ExitCode
from seapost.transport.nats import listener, resend
from tests.kit.restores import site

__all__ = ["site"]
pytestmark = [pytest.mark.req("RTY-07"), pytest.mark.usefixtures("deployment")]


@pytest.mark.scenario
@pytest.mark.parametrize("reads_receipts", [True, False])
async def test_a_restored_consumer_is_held(site, nats_server, prefix, monkeypatch, reads_receipts):
    """An older consumer gets the latest event again, which is harmless as long as it has the receipt."""
    if not reads_receipts:
        monkeypatch.setattr(listener, "READ_PREFIX", b"unknown to this release")
        monkeypatch.setattr(resend, "CLOCK_SKEW", timedelta(0))
    await site.deliver("a1")
    backup = site.backup(site.consumer)
    async with site.running(url=nats_server.url, nats_prefix=prefix):
        site.append("a2", "b1")
        await site.drained()
        (last,) = site.append("a3")
        await site.drained()
        site.restore(site.consumer, backup)
        site.append("a4")
        await site.noticed()
        assert site.applied() == (["a1"] if reads_receipts else ["a1", "a3"])
        done = await site.reconcile()
        await site.drained()
    if reads_receipts:
        assert (done.code, site.applied("a")) == (ExitCode.DONE, ["a1", "a2", "a3", "a4"])
    else:
        assert done.document["preview"]["problems"]["out_of_order"]["eventIds"] == [str(last)]
        assert (done.code, site.applied("a")) == (ExitCode.CHECK_FAILED, ["a1", "a3", "a2", "a4"])
