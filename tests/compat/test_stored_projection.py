"""Today's worker continues the serial queue of a projection that a release has left with failing events."""

import pytest

from tests.compat import since
from tests.compat.installation import restored, unchanged
from tests.kit.eventually import eventually


@pytest.mark.scenario
@pytest.mark.req("ORD-02")
@pytest.mark.parametrize("release", since("0.14.0"))
def test_a_repaired_projection_applies_each_stored_event_once(release):
    """The events that were never tried keep their order, and the concurrent version stays concurrent."""
    with restored("projection", release) as site:
        with unchanged(site, ["postgres"], ("seapost.outbox_deliveries", "seapost.projection_concurrent")):
            site.run("seapost migrate --post --app views")
        with site.start("dispatch --app views:prices.inbox --app views:counts.inbox"):
            eventually(lambda: site.deliveries("postgres") == {"acknowledged": 12}, deadline_seconds=60)

        [(prices,)] = site.rows("postgres", "select array_agg(name order by position) from prices_1")
        [(counts,)] = site.rows("postgres", "select array_agg(name) from counts_1")
        assert sorted(prices) == sorted(counts) == ["applied", "failing", "first", "second", "third", "waiting"]
        assert [name for name in prices if name not in {"waiting", "failing"}] == [
            "applied",
            "first",
            "second",
            "third",
        ]
