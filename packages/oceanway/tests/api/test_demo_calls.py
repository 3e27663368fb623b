"""The demo raises no false alarm about the calls that go through the API."""

from decimal import Decimal
from types import SimpleNamespace

import pytest

from oceanway.client import Client
from oceanway.demo import audit_calls, run, seller
from oceanway.demo.plan import plan
from oceanway.installation.layout import Database


@pytest.mark.scenario
def test_a_window_that_a_correction_has_emptied_must_cost_nothing(api):
    """Any amount left in it is a surplus, and so is a run that is no window."""
    day = plan(1, 100, 0)
    call = next(one for one in day.runs if one.is_ordinary and one.number % 2)  # reported with half of its usage
    with Client(api.url, api.key("default")) as client, api.pipeline.connect(Database.BILLING) as billing:
        seller.open_books(client, day)
        seller.sell(client, call, misreport=True)
        api.settle()
        [emptied] = audit_calls.api_runs(billing)
        seller.rectify(client, call)
        api.settle()
        posted = audit_calls.api_runs(billing)
        account, amount = posted[emptied]
        assert (len(posted), amount, list(audit_calls.defects(billing, [call], posted))) == (2, 0, [])
        for surplus in ({emptied: (account, Decimal("0.01"))}, {"stray": (account, Decimal(0))}):
            assert [kind for kind, _ in audit_calls.defects(billing, [call], posted | surplus)] == ["doubled"]


def test_each_step_of_opening_the_books_is_progress(api, client):
    """On a busy machine, they take longer together than the demo waits."""

    def standing():
        with run._Day(None, None, SimpleNamespace(dsns=dsns), None, None) as day:
            return day._poll()

    dsns = {name: one.dsn for name, one in api.pipeline.databases.items()}
    seen = {standing()}
    for step in (
        lambda: client.publish_prices("new", {"tokens": 1}),
        lambda: client.create_account("new"),
        lambda: client.top_up("new", 1, reference="new"),
    ):
        step()
        seen.add(standing())
    assert len(seen) == 4
