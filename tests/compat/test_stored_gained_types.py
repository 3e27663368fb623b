"""Today's code finishes a projection version that gained an event type under a release."""

import json

import pytest

from tests.compat import since
from tests.compat.installation import restored, unchanged
from tests.kit.eventually import eventually

pytestmark = pytest.mark.req("REF-05")

TOTALS = "select id, sum(cents) from public.sales_1 group by 1"


@pytest.mark.slow
@pytest.mark.parametrize("release", since("0.10.0"))
def test_the_earlier_events_are_reported_and_then_applied_once(release):
    """The notice outlasts the upgrade, and a cutover ends it."""

    def notices():
        return json.loads(site.run("seapost status --json").stdout)["projectionNotices"]

    with restored("gained", release) as site:
        with unchanged(site, ["consumer"], ("seapost.inbox_receipt", "seapost.projection_rebuild", "public.sales_1")):
            site.run("seapost migrate --post")
            site.run("seapost migrate --post --consumer")
        with site.start("dispatch --app sales:served"):
            eventually(lambda: site.deliveries("outbox") == {"acknowledged": 3}, deadline_seconds=60)
        assert (dict(site.rows("consumer", TOTALS)), len(notices())) == ({"a": 1000, "b": 150}, 1)

        site.run("seapost projection cutover sales:sales --consumer")
        assert (dict(site.rows("consumer", TOTALS)), notices()) == ({"a": 700, "b": 150, "c": -40}, [])
