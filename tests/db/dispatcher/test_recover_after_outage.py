"""A dispatcher that has seen an outage leaves expired leases to their holders for one lease period."""

from dataclasses import replace
from datetime import timedelta

import psycopg
import pytest

from seapost.dispatcher import recover
from seapost.dispatcher.recover import Recoverer
from tests.kit.clock import Clock
from tests.kit.dispatching import QUICK, open_context
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("DLV-28")


def recoverer(context, lease_seconds):
    """Of a dispatcher whose leases last so long."""
    return Recoverer(context, [replace(QUICK, lease_seconds=lease_seconds).resolved()], lambda _destination: None)


@pytest.fixture(autouse=True)
def _expired_lease(lean_kernel):
    clock = Clock(lean_kernel.connection)
    lean_kernel.append_new()
    lean_kernel.claim_one(lease=timedelta(seconds=60))
    clock.advance(60)


async def test_without_an_outage_an_expired_lease_is_recovered_at_once(database):
    """Also by a dispatcher that has just started."""
    async with open_context(database) as context:
        assert await recoverer(context, 60).run_once() == 1


@pytest.mark.parametrize("outage", ["silence", "read-only"])
async def test_recovery_waits_for_one_lease_period(database, monkeypatch, outage):
    """Neither kind of outage refuses a connection."""
    admin = database.connect(autocommit=True)
    async with open_context(database) as context:
        if outage == "silence":
            with monkeypatch.context() as patch, admin.transaction():
                patch.setattr(recover, "SILENCE_SECONDS_MAX", 0.2)
                admin.execute("lock table seapost.delivery_lease")
                with pytest.raises(TimeoutError):
                    await recoverer(context, 60).run_once()
        else:
            await context.pool.wait()
            admin.execute(f'alter database "{database.name}" set default_transaction_read_only = on')
            await context.pool.drain()
            with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
                await recoverer(context, 60).run_once()
            await context.pool.wait()  # a connection that opens during the reset would be read-only, and miss the drain
            admin.execute(f'alter database "{database.name}" reset default_transaction_read_only')
            await context.pool.drain()
        assert await recoverer(context, 60).run_once() == 0
        assert await eventually_async(recoverer(context, 0.5).run_once) == 1
