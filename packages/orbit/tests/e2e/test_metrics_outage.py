"""Orbit's metrics while its database is silent."""

import asyncio

import pytest

from orbit.server import metrics
from orbit.store.database import Database
from tests.kit.eventually import eventually_async
from tests.kit.proxy import Proxy, Way
from tests.kit.telemetry import values


@pytest.mark.req("orbit:P6-06")
async def test_scrapes_report_a_silent_database(orbit_database, monkeypatch):
    """No old gauge is served, and the gauges return with the database."""
    monkeypatch.setattr(metrics, "CACHE_SECONDS", 0)
    with Proxy.before_database(orbit_database.dsn) as proxy:
        async with Database(proxy.dsn(orbit_database.dsn), part="test") as database:
            exported = metrics.Metrics(database)

            async def has_gauges():
                return values(await exported.exposition(), "orbit_table_bytes")

            await eventually_async(has_gauges)
            proxy.hold(*Way)
            with monkeypatch.context() as impatient:
                impatient.setattr(metrics, "QUERY_SECONDS_MAX", 0.05)
                texts = await asyncio.gather(exported.exposition(), exported.exposition())
            proxy.release()
            for text in texts:
                assert (values(text, "orbit_database_up"), values(text, "orbit_table_bytes")) == ([0], [])
            await eventually_async(has_gauges)
