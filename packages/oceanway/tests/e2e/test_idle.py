"""What a default `oceanway up` holds while it receives nothing."""

import sys
import time

import httpx
import pytest

from oceanway.bench.idle import open_sites
from tests.kit.eventually import eventually
from tests.kit.telemetry import values

CONNECTIONS_MAX = 19


@pytest.mark.scenario
@pytest.mark.skipif(sys.platform != "linux", reason="CPU times come from /proc")
@pytest.mark.timeout(600)
def test_an_idle_installation_gives_its_connections_back_and_still_reports_its_health():
    """A bill uses every pool. The first scrape starts the samplers, which must open connections again."""
    with open_sites([None]) as [site]:
        site.fund()
        site.bill_seconds()
        assert site.connections() > CONNECTIONS_MAX
        eventually(
            lambda: site.connections() <= CONNECTIONS_MAX or time.sleep(1), what="few connections", deadline_seconds=150
        )
        assert min(site.cpu_seconds()) > 0
        address = site.settings.address("billing")
        assert values(httpx.get(f"{address}/metrics", timeout=60).content, "seapost_metrics_refresh_success")

        def is_healthy():
            scraped = httpx.get(f"{address}/metrics", timeout=60).content
            flags = values(scraped, "seapost_metrics_refresh_success") + values(scraped, "seapost_worker_healthy")
            return set(flags) == {1} and set(values(scraped, "seapost_deliveries_pending")) == {0}

        eventually(is_healthy, what="healthy metrics")
        assert httpx.get(f"{address}/readyz", timeout=60).status_code == httpx.codes.OK
        site.bill_seconds()
