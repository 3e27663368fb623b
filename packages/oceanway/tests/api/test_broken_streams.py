"""A stream that the provider broke loses its hold at the call's expiry, stays listed, and can still be billed."""

import asyncio
import json
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from uuid import uuid4

import pytest

from oceanway.cli.commands import prove, status
from oceanway.client import AsyncClient, InsufficientFunds, LimitExceeded, UsageRecord
from oceanway.installation.layout import Database
from oceanway.installation.settings import Settings
from oceanway.litellm import biller, settings
from oceanway.litellm.spool import ProviderCall
from packages.oceanway.tests.api.test_corrections import rows
from packages.oceanway.tests.api.test_windows import age_windows, purge  # noqa: F401 - a fixture
from tests.kit.backends import backends
from tests.kit.eventually import eventually

pytestmark = pytest.mark.req("REF-59")

HOLD = Decimal("0.6")
BILL = ("--bill", "--usage=input_tokens=1000000", "--usage=output_tokens=0")
COST = Decimal("0.15")  # of BILL
SPENT = {"output_tokens": 1_500_000}  # costs 0.9


class Outage:
    """Calls that hold 0.6 for an hour, and their clock."""

    def __init__(self, api, client, http, tenant):
        self.api, self.client, self.http, self.prefix = api, client, http, f"ow.api/{tenant}|"

    def admit(self, name, account="acme"):
        """Begin a call."""
        self.client.admit(account, "mini", reserve=HOLD, run_id=name, tags={"key": "k"})

    def report(self, name, **fields):
        """Put a call in review."""
        self.http.post(f"/v1/runs/{name}/review", json={"cause": "no_count", "detail": "-"} | fields).raise_for_status()

    def break_stream(self, name, account="acme"):
        """Begin a call, and report it twice as broken."""
        self.admit(name, account)
        for _ in range(2):
            self.report(name, broken=True)

    def age(self, minutes):
        """Bring the tenant's expiries closer."""
        for change in ("api.call set expires_at = expires_at", "api.review set held_until = held_until"):
            self.api.sql(
                f"update {change} - %s where starts_with(call_id, %s)", timedelta(minutes=minutes), self.prefix
            )

    def wait(self, minutes):
        """Let time pass for the forwarder."""
        self.age(minutes)
        self.api.forwarder.step(1000)

    def end_credit(self):
        """End the tenant's credit, as its date would."""
        self.api.sql("update api.credit set ends_at = now() where starts_with(account, %s)", self.prefix)
        self.api.sql("select api.credit_expire_v1(100, false)")

    def listed(self):
        """What each call in review holds."""
        return {one["id"]: Decimal(one["held"]) for one in self.http.get("/v1/reviews").json()}


@pytest.fixture
def outage(api, client, http, tenant, oceanway):
    """The books must be right after each test, and no call is left in review for the next."""
    yield Outage(api, client, http, tenant)
    assert api.prove().wrong_accounts == 0
    assert oceanway("review", "--waive", "--yes")[0] == 0
    assert (api.prove().wrong_accounts, rows(api, "select * from billing.audit_balance")) == (0, [])


@pytest.mark.scenario
def test_funds_and_limits_are_free_again_at_the_expiry(client, outage, oceanway):
    """Not before it. A later bill counts against both."""
    client.set_limit("acme", "0.7", tag="key", value="k", new_tag=True)
    outage.break_stream("a")
    outage.wait(50)
    assert outage.listed() == {"a": HOLD}
    with pytest.raises(InsufficientFunds):
        client.admit("acme", "mini", reserve="0.5")
    with pytest.raises(LimitExceeded):
        client.admit("acme", "mini", reserve="0.2", tags={"key": "k"})
    outage.wait(10)
    outage.report("a", broken=True)
    outage.wait(10)
    assert (outage.listed(), client.account("acme").available) == ({"a": 0}, 1)
    assert (client.run("a").error, client.limits("acme")[0].remaining) == ("no_count: -", Decimal("0.7"))
    outage.admit("b")
    assert oceanway("review", "a", *BILL)[:2] == (0, "Charged 0.15 USD for a.\n")
    (limit,) = client.limits("acme")
    assert (limit.spent, limit.held, client.account("acme").available) == (Decimal("0.15"), HOLD, Decimal("0.25"))


@pytest.mark.scenario
def test_every_other_served_call_keeps_its_hold(api, client, outage):
    """It makes no difference whether the report comes after the expiry."""
    client.top_up("acme", 9, reference="more")
    reports = {
        "broken": ({"broken": True}, 0),
        "broken-with-count": ({"broken": True, "usage": {"input_tokens": 1}}, 0),
        "complete": ({}, HOLD),
        "not-broken": ({"broken": False}, HOLD),
        "unpriced": ({"cause": "unpriced"}, HOLD),
    }
    late = {name: f"litellm-{uuid4()}" for name in reports}
    for name in (*reports, *late.values(), "old"):
        outage.admit(name)
    api.sql("select api.review_open_v2(%s, 'no_count', '-', null, false)", outage.prefix + "old")
    for name, (fields, _) in reports.items():
        outage.report(name, **fields)
    outage.wait(60)
    for name, (fields, _) in reports.items():
        outage.report(late[name], **fields)
    expected = {one: held for name, (_, held) in reports.items() for one in (name, late[name])} | {"old": HOLD}
    assert (outage.listed(), client.account("acme").available) == (expected, 10 - 7 * HOLD)
    refused = outage.http.post("/v1/runs/old/review", json={"cause": "no_count", "detail": "-", "broken": "no"})
    assert (refused.status_code, refused.json()["detail"].split(":")[0]) == (422, "broken")


# Cash, credit and what happens; then balance and credit if the call is waived or left, and if it is billed.
LATER = {
    "cash": ("1", "0", "release", ("1", "0"), ("0.85", "0")),
    "refunded": ("1", "0", "release refund", ("0", "0"), ("-0.15", "0")),
    "spent": ("1", "0", "release spend", ("0.1", "0"), ("-0.05", "0")),
    "credit": ("1", "1", "release", ("2", "1"), ("1.85", "0.85")),
    "credit spent": ("1", "1", "release spend", ("1.1", "0.1"), ("0.95", "0")),
    "credit and refund": ("1", "1", "release refund", ("1", "1"), ("0.85", "0.85")),
    "credit ends during the hold": ("0.2", "1", "end release", ("0.2", "0"), ("0.05", "0")),
    "credit ends after the hold": ("0.2", "1", "release end", ("0.2", "0"), ("0.05", "0")),
    "nothing but ended credit": ("0", "1", "end release", ("0", "0"), ("-0.15", "0")),
}


@pytest.mark.scenario
@pytest.mark.req("REF-61")
@pytest.mark.parametrize("case", LATER)
def test_a_later_decision_is_exact(api, client, outage, oceanway, case):
    """Each account has one call, which is billed, waived or left. A killed proxy's call ends with the same books."""
    cash, credit, events, unbilled, billed = LATER[case]
    killed = f"litellm-{uuid4()}"
    expected = {"billed": billed, "waived": unbilled, "left": unbilled, killed: billed}
    for name in expected:
        client.create_account(name)
        if cash != "0":
            client.top_up(name, cash, reference=f"cash-{name}")
        if credit != "0":
            client.grant_credit(name, credit, reference=f"credit-{name}")
        (outage.admit if name == killed else outage.break_stream)(name, name)
    others = [UsageRecord(id=f"{name}-2", account=name, price_book="mini", usage=SPENT) for name in expected]
    actions = {
        "release": lambda: outage.wait(60),
        "end": outage.end_credit,
        "refund": lambda: [client.refund(name, cash, reference=f"refund-{name}") for name in expected],
        "spend": lambda: client.record(others),
    }
    for event in events.split():
        actions[event]()
    assert outage.listed() == dict.fromkeys(expected, 0)
    for name, decision in (("billed", BILL), (killed, BILL), ("waived", ["--waive"])):
        assert oceanway("review", name, *decision)[0] == 0
    api.settle()
    for name, (balance, unspent) in expected.items():
        found = client.account(name)
        assert (found.balance, found.credit, found.reserved) == (Decimal(balance), Decimal(unspent), 0), name
        assert client.statement(name).closing_balance == Decimal(balance), name
    assert (outage.listed(), api.prove().is_complete) == ({"left": 0}, True)


@pytest.mark.req("REF-61")
def test_a_decision_before_the_expiry_releases_the_hold_once(client, outage, oceanway):
    """Credit that has ended still pays for the call then."""
    client.refund("acme", 1, reference="back")
    client.grant_credit("acme", 1, reference="gift")
    outage.break_stream("a")
    outage.end_credit()
    assert oceanway("review", "a", *BILL)[0] == 0
    outage.wait(60)
    found = client.account("acme")
    assert (found.balance, found.available, found.charged) == (0, 0, Decimal("0.15"))


@pytest.mark.scenario
@pytest.mark.parametrize("minutes_before", [0, 60])
def test_undoing_a_bill_brings_back_no_expired_hold(api, client, outage, minutes_before):
    """Whether the bill came before the expiry or after it."""
    outage.break_stream("a")
    outage.wait(minutes_before)
    log = client.begin_import("log.csv", digest="a").id
    record = UsageRecord(id="a", account="acme", price_book="mini", usage=SPENT)
    assert client.record([record], bill_expired=True, import_id=log)[0].status == "accepted"
    outage.wait(60)
    client.undo_import(log, wait_seconds=0)
    api.settle()
    assert (outage.listed(), client.account("acme").available) == ({"a": 0}, 1)


def test_a_release_that_meets_a_decision_frees_the_hold_once(api, client, outage):
    """The release skips a locked call, and a decision waits for a release."""
    outage.break_stream("a")
    outage.age(60)
    with ThreadPoolExecutor(1) as pool, api.pipeline.connect(Database.BILLING) as other:
        other.execute("select from api.call where call_id = %s for no key update", (outage.prefix + "a",))
        api.sql("select api.call_expire_v1(1000)")
        assert outage.listed() == {"a": HOLD}
        other.execute("select api.call_expire_v1(1000)")
        decision = pool.submit(outage.http.post, "/v1/runs/a/decision", json={"usage": SPENT})
        eventually(lambda: backends(other, "wait_event_type = 'Lock'"), what="the waiting decision")
        other.commit()
        decision.result().raise_for_status()
    assert (outage.listed(), client.account("acme").available) == ({}, Decimal("0.1"))


@pytest.mark.scenario
def test_it_needs_a_decision_and_outlives_retention(api, tenant, outage, oceanway, purge, monkeypatch):  # noqa: F811
    """`status` fails until it is billed, and `prove` passes throughout."""
    dsns = {name.value: one.dsn for name, one in api.pipeline.databases.items()}
    for command in (status, prove):
        monkeypatch.setattr(command, "load_settings", lambda _: Settings.model_validate({"databases": dsns}))
    monkeypatch.setattr(Settings, "process_dsn", lambda _self, process: dsns[process.database])
    outage.break_stream("a")
    outage.wait(60)
    api.settle()
    assert oceanway("prove")[0] == 0
    age_windows(api, tenant)
    assert purge()
    code, output, _ = oceanway("status", "--json")
    assert (code, [(one["id"], one["held"]) for one in json.loads(output)["reviews"]]) == (7, [("a", "0")])
    assert oceanway("review", "a", *BILL)[:2] == (0, "Charged 0.15 USD for a.\n")
    api.settle()
    assert (oceanway("status")[0], oceanway("prove")[0], outage.client.account("acme").balance) == (0, 0, 1 - COST)


@pytest.mark.scenario
async def test_the_plug_in_reports_a_broken_stream(api, tenant, outage, tmp_path):
    """So its hold ends with the call's expiry."""
    async with AsyncClient(api.url, api.key(tenant)) as books:
        worker = biller.Biller(books, settings.read({"spool": tmp_path}))
        call = ProviderCall(
            id="a", account="acme", price_books=["mini"], tags={"key": "k"}, occurred_at=datetime.now(UTC)
        )
        await worker.admit(call, {"output_tokens": 10**6})
        worker.finish(call.model_copy(update={"review": "overloaded", "is_broken": True}))
        await asyncio.gather(*worker._reports)
    await asyncio.to_thread(outage.wait, 60)
    assert (outage.listed(), list(tmp_path.glob("*.json"))) == ({"a": 0}, [])
