"""A call that was served but cannot be billed keeps its hold until an operator decides it."""

import json
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from uuid import uuid4

import pytest

from oceanway.api.reviews import undecided
from oceanway.cli.main import run
from oceanway.client import InsufficientFunds, LimitExceeded, UsageRecord
from oceanway.installation.layout import Database

pytestmark = pytest.mark.req("REF-59")

SEARCHED = {"input_tokens": 1000, "output_tokens": 0, "server_tool_use": {"web_search_requests": 2}, "cost": 0.5}


@pytest.fixture
def review(client, http):
    """Admit a call with a hold of 0.6, and put it in review."""

    def review(name="a", usage=None, **options):
        client.admit("acme", "mini", reserve="0.6", run_id=name, tags={"key": "k"}, **options)
        for _ in range(2):
            body = {"cause": "unpriced", "detail": "a search", "usage": usage}
            http.post(f"/v1/runs/{name}/review", json=body).raise_for_status()

    return review


@pytest.fixture
def decide(api, tenant, monkeypatch, capsys):
    """Run `oceanway review`, and give its exit code and output."""
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", api.key(tenant))
    return lambda *arguments: (run(["review", *arguments]), "".join(capsys.readouterr()))


def listed(api, tenant):
    """The tenant's calls in review, as the auditor reads them."""
    with api.pipeline.connect(Database.BILLING) as billing:
        billing.execute("set role oceanway_auditor")
        return [
            (one["id"], one["held"], one["cause"]) for one in undecided(billing, 0, 100)[0] if one["tenant"] == tenant
        ]


def test_the_hold_counts_against_funds_and_limits_until_the_call_is_waived(api, client, tenant, review, decide):
    """A limit that is set later counts it too."""
    review()
    api.settle()
    assert api.prove().is_complete
    assert listed(api, tenant) == [("a", "0.6", "unpriced")]
    assert [one.error for one in client.list_runs(state="expired").runs] == ["unpriced: a search"]
    with pytest.raises(InsufficientFunds):
        client.admit("acme", "mini", reserve="0.5")
    client.set_limit("acme", "0.7", tag="key")
    with pytest.raises(LimitExceeded):
        client.admit("acme", "mini", reserve="0.2", tags={"key": "k"})
    assert "usage: must be given" in decide("a", "--bill")[1]
    assert "waive: cannot be combined" in decide("a", "--waive", "--usage", "input_tokens=1")[1]
    assert decide("a", "--waive") == (0, "Charged 0 USD for a.\n")
    assert "is not in review" in decide("a", "--bill", "--usage", "input_tokens=1")[1]
    assert (listed(api, tenant), client.account("acme").available, client.run("a").error) == ([], 1, None)
    client.admit("acme", "mini", reserve="0.7", tags={"key": "k"})


@pytest.mark.scenario
def test_the_stored_count_is_billed_in_full_once_it_has_a_price(api, client, tenant, review, decide):
    """Even above the balance, as for any admitted call."""
    review(usage=SEARCHED)
    assert "add web_search_requests to the price book" in decide("a", "--bill")[1]
    assert client.account("acme").available == Decimal("0.4")
    client.publish_prices("mini", {"input_tokens": "0.0001", "web_search_requests": "0.5"}, version="2")
    code, output = decide("a", "--bill", "--json")
    assert (code, json.loads(output)["amount"], json.loads(output)["price_book_version"]) == (0, "1.1", "2")
    api.settle()
    assert (listed(api, tenant), client.account("acme").balance) == ([], Decimal("-0.1"))
    assert api.prove().wrong_accounts == 0


def test_a_call_is_billed_at_the_prices_of_its_admission_or_by_another_book(client, review, decide):
    """A later version does not reprice it."""
    review("a")
    client.publish_prices("mini", {"input_tokens": "0.0001"}, version="2")
    assert decide("a", "--bill", "--usage=input_tokens=1000", "--usage=output_tokens=0") == (
        0,
        "Charged 0.00015 USD for a.\n",
    )
    review("b", {"input_tokens": 10})
    client.publish_prices("large", {"input_tokens": "0.01"})
    assert decide("b", "--bill", "--price-book", "large") == (0, "Charged 0.1 USD for b.\n")
    assert client.account("acme").available == Decimal("0.89985")


@pytest.mark.scenario
def test_a_record_decides_a_review_and_undoing_it_takes_the_hold_again(api, client, tenant, review):
    """Programs bill expired calls with `bill_expired`."""
    review()
    record = UsageRecord(id="a", account="acme", price_book="mini", usage={"output_tokens": 10**6})
    log = client.begin_import("log.csv", digest="a").id
    assert client.record([record], bill_expired=True, import_id=log)[0].status == "accepted"
    assert (listed(api, tenant), client.account("acme").available) == ([], Decimal("0.4"))
    client.undo_import(log, wait_seconds=0)
    api.settle()
    assert listed(api, tenant) == [("a", "0.6", "unpriced")]
    assert (client.account("acme").balance, client.account("acme").available) == (1, Decimal("0.4"))


def test_credit_that_ends_during_a_review_still_pays_for_the_call(api, client, tenant, review, decide):
    """The rest of it expires with the decision."""
    client.refund("acme", 1, reference="back")
    client.grant_credit("acme", 1, reference="gift", expires_at=datetime.now(UTC) + timedelta(days=1))
    review(usage={"input_tokens": 10**6})
    api.sql("update api.credit set ends_at = now() where account = %s", f"ow.api/{tenant}|acme")
    api.sql("select api.credit_expire_v1(100, false)")
    assert decide("a", "--bill")[0] == 0
    assert (client.account("acme").balance, client.account("acme").available) == (0, 0)


def test_the_call_of_a_killed_proxy_is_listed_without_a_hold(api, client, tenant):
    """Other programs' admissions expire as they always did."""
    name = f"litellm-{uuid4()}"
    for one in (name, "other"):
        client.admit("acme", "mini", reserve="0.4", run_id=one)
    api.sql("update api.call set expires_at = now() - interval '1 s' where account = %s", f"ow.api/{tenant}|acme")
    api.settle()
    assert (listed(api, tenant), client.account("acme").available) == ([(name, "0", "expired")], 1)


def test_retention_keeps_a_call_until_it_is_decided(api, tenant, review, decide):
    """Otherwise its hold could never be released."""

    def purged():
        with api.pipeline.connect(Database.BILLING) as billing:
            query = "select call_id = any ((api.window_lines(window_id)).call_ids) from api.call where call_id = %s"
            return billing.execute(query, (f"ow.api/{tenant}|a",)).fetchone()[0]

    review()
    assert not purged()
    decide("a", "--waive")
    assert purged()
