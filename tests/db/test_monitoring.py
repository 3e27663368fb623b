"""What dispatchers and receivers export, with their own database roles."""

import math
from functools import partial

import httpx
import pytest

from seapost.database.pool import open_pool, open_sync_pool
from seapost.inbox.receiving.receive import Receiving
from seapost.runtime.serving.monitor import outbox_sampler
from seapost.server.receiver import create_app
from seapost.telemetry.metrics import Metrics
from tests.kit import accounts
from tests.kit.builders import BILLING, PLACED
from tests.kit.dispatching import QUICK, HeldConsumer, ScriptedTransport, serving
from tests.kit.eventually import eventually_async
from tests.kit.telemetry import values


@pytest.mark.req("MET-01", "MET-02", "MET-03", "MET-04", "MET-05")
async def test_a_locked_out_dispatcher_says_so_and_recovers(database, lean_kernel):
    """Counters start at zero, receipts are missing until acknowledged, and an outage invalidates the gauges."""
    lean_kernel.append_new(PLACED, 3)
    consumer = HeldConsumer()
    async with (
        serving(database, (QUICK, ScriptedTransport(consumer)), listening=False) as service,
        outbox_sampler(service.pool, [BILLING], every_seconds=0.05, metrics=service.metrics),
    ):

        def shown(name, **labels):
            return values(service.metrics.exposition(), f"seapost_{name}", **labels)

        [(name,)] = lean_kernel.rows(
            "select distinct consumer_name from seapost.delivery_set_members where destination = %s", BILLING
        )
        missing = partial(shown, "consumer_receipts_missing", consumer=name)
        oldest = partial(shown, "delivery_oldest_pending_seconds", destination=BILLING)
        await eventually_async(lambda: missing() == [3] and shown("worker_healthy") == [1])
        assert (
            shown("settles_invalid_total")
            == shown("deliveries_settled_total", event_type=PLACED, code="handler_rejected")
            == [0]
        )
        assert shown("listener_connected") == []
        consumer.released.set()
        await eventually_async(lambda: missing() == [0])

        lean_kernel.run("revoke usage on schema seapost from seapost_dispatcher")
        await eventually_async(lambda: shown("worker_healthy") + shown("metrics_refresh_success") == [0] * 5)
        assert math.isnan(*oldest())
        assert math.isnan(*missing())

        lean_kernel.run("grant usage on schema seapost to seapost_dispatcher")
        await eventually_async(lambda: shown("worker_healthy") + oldest() == [1, 0])


@pytest.mark.req("MET-04", "MET-05")
async def test_a_new_receiver_exports_a_gap_that_another_opened(database, monkeypatch):
    """The count comes from the database, and no dispatcher metric appears."""
    accounts.prepare_database(database, "1")
    await accounts.deliver(database, accounts.accounts("1"), accounts.delivery(accounts.moved("ahead", 2)))
    metrics = Metrics()
    monkeypatch.setattr("seapost.telemetry.metrics.PROCESS", metrics)
    with open_sync_pool(database.dsn, part="inbox", role=accounts.ROLE) as threads:
        async with (
            open_pool(database.dsn, part="inbox", role=accounts.ROLE) as pool,
            Receiving(accounts.accounts("1").inbox, pool, threads) as receiving,
            httpx.AsyncClient(transport=httpx.ASGITransport(create_app([receiving], verifier=None))) as client,
        ):
            await client.get("http://receiver/metrics")
            await eventually_async(lambda: values(metrics.exposition(), "seapost_consumer_revision_gaps") == [1])
            assert values(metrics.exposition(), "seapost_worker_healthy") == [1]
            assert set(values(metrics.exposition(), "seapost_consumer_received_total")) == {0}
            assert b"seapost_listener" not in metrics.exposition()
