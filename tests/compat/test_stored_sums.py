"""OceanWay keeps what a release has stored about imported sums, prices and the programs that made its calls."""

from datetime import UTC, datetime

import pytest

from oceanway.client import UsageRecord
from tests.compat import since
from tests.compat.books import post_windows
from tests.compat.installation import restored, unchanged
from tests.compat.services import oceanway_api
from tests.kit.eventually import eventually

FACTS = ("api.call", "api.run", "api.record", "api.import", "api.price_book_import", "api.price_change")


@pytest.mark.scenario
@pytest.mark.timeout(300)
@pytest.mark.parametrize("release", since("0.14.0"))
def test_stored_sums_prices_and_killed_calls_are_billed_once(release):
    """An hour of an imported day is refused, the markup stays, and the calls that have expired go to review."""
    with restored("sums", release) as site:
        with unchanged(site, ["oceanway_billing"], FACTS):
            site.run("oceanway init")
            site.run("oceanway init --post")
        key = site.env["OCEANWAY_API_KEY"] = site.client["key"]
        with site.pipeline() as pipeline, oceanway_api(site) as connect, connect(key) as client:
            site.run("oceanway import day.csv --account acme --column time=start_time")
            site.run("oceanway import hour.csv --account acme --column time=start_time", code=1)
            site.run("oceanway prices import lower.json")
            assert client.price_book("marked").markup == 20

            before = datetime(2025, 1, 15, tzinfo=UTC)
            late = UsageRecord(
                id="a", account="acme", price_book="changed", usage={"input_tokens": 1}, occurred_at=before
            )
            assert client.record([late])[0].problem.detail.startswith("price_book_version: is required")

            eventually(lambda: len(site.rows("oceanway_billing", "select from api.review")) == 2, what="two reviews")
            for name in ("call", "run"):
                site.run(f"oceanway review {name} --bill --usage input_tokens=2")
            post_windows(site, pipeline)
            account = client.account("acme")
            assert (account.charged, account.reserved) == (3 * 2 + 1 + 2 * 2 * 3, 0)
        site.run("oceanway prove")
