"""A chargeback is booked whatever the account still holds."""

import json
from datetime import UTC, datetime

import pytest

from oceanway.cli.main import run
from oceanway.client import Conflict, InsufficientFunds, NotFound
from packages.oceanway.tests.api.test_funds import _proved, funds, sweep, use  # noqa: F401 - an autouse fixture

pytestmark = pytest.mark.req("REF-67")


@pytest.fixture
def shop(client):
    """An account that has spent 30 of 100."""
    client.create_account("shop")
    client.top_up("shop", 100, reference="pay", occurred_at=datetime(2025, 1, 5, tzinfo=UTC))
    use(client, "shop", "call", 30)


@pytest.mark.usefixtures("shop")
def test_the_spent_part_is_owed_until_the_dispute_is_won(api, client):
    """A void and a refund are refused as before. The closed month stays, and statements add up without a new field."""
    client.close_period("2025-01")
    before, january = client.account("shop"), client.statement("shop", period="2025-01")
    with pytest.raises(InsufficientFunds):
        client.void("shop", "pay")
    for _ in range(2):
        taken = client.chargeback(
            "shop", 100, reference="dp", top_up="pay", occurred_at=datetime(2025, 1, 9, tzinfo=UTC)
        )
        assert (taken.balance, taken.refundable, taken.charged) == (-30, 0, 30)
    with pytest.raises(InsufficientFunds):
        client.admit("shop", "units", reserve=1)
    api.settle()
    february = client.statement("shop", period="2025-02")
    assert (client.statement("shop", period="2025-01"), february.refunds, february.closing_balance) == (january, 100, 0)
    assert [client.reverse_chargeback("shop", "dp") for _ in range(2)] == [before] * 2
    assert [(one.kind, one.reason, one.amount, one.reference, one.origin) for one in client.entries("shop")[1:]] == [
        ("refund", "chargeback", -100, "dp", "pay"),
        ("top_up", "chargeback_reversed", 100, "dp", "pay"),
    ]
    whole = client.statement("shop")
    assert whole.top_ups - whole.refunds - whole.billed == whole.closing_balance == 70


@pytest.mark.scenario
@pytest.mark.usefixtures("shop")
def test_open_calls_are_billed_after_a_chargeback(api, client):
    """They were served. A later top-up pays what is owed first."""
    for own_run in (False, True):
        client.admit("shop", "units", reserve=20, run_id=f"open-{own_run}", own_run=own_run)
    assert client.chargeback("shop", 100, reference="dp").available == -70
    for own_run in (False, True):
        client.close_run(f"open-{own_run}", {"a": 5})
    api.settle()
    assert client.top_up("shop", 50, reference="more").available == 10


def test_a_refunded_payment_can_be_charged_back(client):
    """The customer has then been paid twice."""
    client.refund("acme", 1, reference="back", top_up="first")
    assert client.chargeback("acme", 1, reference="dp", top_up="first").deposited == -1
    with pytest.raises(Conflict, match="only 0 USD is left"):
        client.refund("acme", 1, reference="again", top_up="first")


@pytest.mark.usefixtures("shop")
def test_credit_does_not_pay_for_a_chargeback_and_still_expires(api, client):
    """Only what an open call needs of it is held."""
    client.grant_credit("shop", 50, reference="gift")
    client.chargeback("shop", 100, reference="dp")
    client.admit("shop", "units", reserve=5, run_id="open")
    assert funds(client, "shop") == (50, 0)
    assert client.void("shop", "gift").credit == 5
    client.close_run("open", {"a": 1}, outcome="failed")
    api.settle()
    sweep(api)
    assert (client.account("shop").balance, client.statement("shop").expired_credit) == (-30, 50)
    assert client.reverse_chargeback("shop", "dp").refundable == 70


@pytest.mark.usefixtures("shop")
def test_mistakes_are_refused(client):
    """Nothing is posted for any of them."""
    client.chargeback("shop", 60, reference="dp", top_up="pay")
    for error, text, action in [
        (Conflict, "only 40 of", lambda: client.chargeback("shop", 41, reference="other", top_up="pay")),
        (Conflict, "another deposit", lambda: client.chargeback("shop", 5, reference="dp", top_up="pay")),
        (NotFound, "top_up", lambda: client.chargeback("shop", 1, reference="other", top_up="first")),
        (NotFound, "does not exist", lambda: client.chargeback("ghost", 1, reference="other")),
        (NotFound, "no such chargeback", lambda: client.reverse_chargeback("acme", "dp")),
    ]:
        with pytest.raises(error, match=text):
            action()
    assert client.reverse_chargeback("shop", "dp").balance == 70
    with pytest.raises(Conflict, match="was reversed"):
        client.chargeback("shop", 60, reference="dp", top_up="pay")


def test_the_commands(api, tenant, monkeypatch, capsys):
    """They print the account."""
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", api.key(tenant))
    for line, balance in [("chargeback acme 3 --reference dp", "-2"), ("reverse-chargeback acme dp", "1")]:
        assert run(["account", *line.split(), "--json"]) == 0
        assert json.loads(capsys.readouterr().out)["balance"] == balance
