"""Closed periods, refunds, voids, promotional credit and the list of accounts."""

import csv
import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from hashlib import sha256

import pytest
import typer
from typer.testing import CliRunner

from oceanway.api import statements
from oceanway.api.balances import BalanceWatch
from oceanway.api.store import Session, call
from oceanway.cli.commands import accounts as commands
from oceanway.client import Client, Conflict, InsufficientFunds, InvalidRequest, NotFound, UsageRecord
from oceanway.installation.layout import Database
from oceanway.upkeep import store_retention
from oceanway.wire.accounts import NewPeriod

pytestmark = pytest.mark.req("REF-37")
NEXT_YEAR = datetime.now(UTC) + timedelta(days=365)


@pytest.fixture(autouse=True)
def _balanced(api, client):
    client.publish_prices("flat", {"images": 1})
    client.create_account("shop")
    yield
    proof = api.prove()
    assert (proof.wrong_accounts, proof.wrong_windows, proof.wrong_calls) == (0, 0, 0)
    with api.pipeline.connect(Database.BILLING) as billing:
        assert billing.execute("select * from billing.audit_balance").fetchall() == []


def use(client, name, images, at=None, account="shop"):
    """Bill images at 1 USD each."""
    record = UsageRecord(id=name, account=account, price_book="flat", usage={"images": images}, occurred_at=at)
    assert client.record([record])[0].status == "accepted"


def day(text):
    """Midnight UTC."""
    return datetime.fromisoformat(text).replace(tzinfo=UTC)


def figures(statement):
    """Opening balance, top-ups, total, adjustments and closing balance."""
    names = ("opening_balance", "top_ups", "total", "adjusted", "closing_balance")
    return tuple(getattr(statement, name) for name in names)


def funds(client):
    """Balance, credit and refundable cash."""
    account = client.account("shop")
    return account.balance, account.credit, account.refundable


def expire(api, tenant, *references, sweep=False):
    """Move the end of these credits into the past, and let the worker's function post what is due."""
    ended = "update api.credit set ends_at = now() where credit_ref = any (%s)"
    api.sql(ended, [f"ow.api/{tenant}|{one}" for one in references])
    with api.pools[Database.BILLING].connection() as billing:
        call(billing, "credit_expire_v1", 100, sweep)


@pytest.mark.req("REF-60")
def test_a_closed_statement_never_changes_and_later_changes_are_adjustments(api, client, tenant):
    """Three months in Kolkata with late usage, corrections, debt, an open call, a late top-up and a purge."""
    client.top_up("shop", 100, reference="pay", occurred_at=day("2024-12-01"))
    use(client, "december", 1, "2024-12-31T18:29:59Z")
    use(client, "first", 2, "2024-12-31T18:30:00Z")
    use(client, "last", 4, "2025-01-31T18:29:59Z")
    use(client, "february", 8, "2025-01-31T18:30:00Z")
    client.admit("shop", "flat", reserve=5, run_id="open")
    api.sql("update api.call set occurred_at = '2025-01-20Z' where call_id = %s", f"ow.api/{tenant}|open")
    period = client.close_period("2025-01", time_zone="Asia/Kolkata")
    assert (period.start, period.end) == (day("2024-12-31T18:30"), day("2025-01-31T18:30"))
    january = client.statement("shop", period="2025-01")
    assert (figures(january), january.runs, january.pending_runs) == ((99, 0, 6, 0, 93), 3, 1)

    client.close_run("open", {"images": 3})
    client.correct("december", {"images": 0})
    client.top_up("shop", 10, reference="late", occurred_at=day("2025-01-15"))
    client.refund("shop", 7, reference="back", occurred_at=day("2025-02-10"))
    client.grant_credit("shop", 2, reference="gift", occurred_at=day("2025-02-11"))
    draft = client.statement("shop", period="2025-02")
    assert client.close_period("2025-02").time_zone == "Asia/Kolkata"
    february = client.statement("shop", period="2025-02")
    assert draft == february.model_copy(update={"closed_at": None}) != february
    assert (figures(february), february.refunds, february.credits) == ((93, 10, 8, 2, 88), 7, 2)
    assert [(one.period, one.quantity) for one in february.adjustments] == [(None, -1), ("2025-01", 3)]
    rows = list(csv.DictReader(client.statement_csv("shop", period="2025-02").splitlines()))
    assert [row["amount"] for row in rows if row["type"] in {"adjustment", "closing_balance"}] == ["-1", "3", "88"]

    client.create_account("new")
    client.top_up("new", 9, reference="new")
    use(client, "backdated", 5, "2025-01-02T00:00:00Z", "new")
    client.correct("last", {"images": 204})
    api.settle()
    with api.pipeline.connect(Database.BILLING) as billing:
        while found := store_retention.export_window(billing, 0):
            store_retention.purge_window(billing, found[0], sha256(found[1]).digest())
        assert billing.execute("select count(*) from api.usage_total").fetchone()[0] > 3
    client.close_period("2025-03")
    march = client.statement("shop", period="2025-03")
    assert (figures(march), [one.debt for one in march.adjustments]) == ((88, 0, 0, 200, -112), [200])
    assert client.account("shop").balance == -112
    assert figures(client.statement("shop", day("2025-02-05"))) == (-107, 0, 0, 0, -112)
    assert figures(client.statement("new", period="2025-03")) == (0, 0, 0, 5, -5)
    assert [client.statement("shop", period=one) for one in ("2025-01", "2025-02")] == [january, february]
    with pytest.raises(NotFound, match="before the account was opened"):
        client.statement("new", period="2025-02")


@pytest.mark.scenario
@pytest.mark.req("REF-60")
def test_a_month_west_of_utc_closes_after_a_purge(api, client):
    """The first minutes and the evening of the 1st are in different months in New York."""
    client.top_up("shop", 10, reference="paid", occurred_at=day("2025-01-01T12:00"))
    use(client, "january", 1, day("2025-02-01T00:05"))
    use(client, "february", 2, day("2025-02-01T20:00"))
    api.settle()
    with api.pipeline.connect(Database.BILLING) as billing:
        while window := store_retention.export_window(billing, 0):
            store_retention.purge_window(billing, window[0], sha256(window[1]).digest())
    with pytest.raises(Conflict, match="purged"):
        client.run("january")
    for month, total in {"2025-01": 1, "2025-02": 2}.items():
        client.close_period(month, time_zone="America/New_York")
        assert client.statement("shop", period=month).total == total


@pytest.mark.req("REF-60")
def test_months_close_in_order_and_an_interrupted_close_is_finished(api, client, tenant):
    """Bad input closes nothing. A change of time zone leaves no gap, and CET keeps its summer time."""
    for period, zone, message in (("2999-01", None, "be over"), ("2025-13", None, "period"), ("2025-06", "X3", "IANA")):
        with pytest.raises(InvalidRequest, match=message):
            client.close_period(period, time_zone=zone)
    with api.pools[Database.BILLING].connection() as billing:
        statements.close_period(Session(billing, tenant), NewPeriod(period="2025-06", time_zone="CET"))
    for period in ("2025-06", "2025-07"):
        with pytest.raises(Conflict, match="close it again"):
            client.statement("shop", period=period)
    for period, zone, message in (("2025-06", "UTC", "in CET"), ("2025-05", None, "next"), ("2025-08", None, "next")):
        with pytest.raises(Conflict, match=message):
            client.close_period(period, time_zone=zone)
    for number in range(statements.ACCOUNTS_PER_TRANSACTION):
        client.create_account(f"b{number:02}")
    with ThreadPoolExecutor(2) as threads:
        july, again = threads.map(lambda _: client.close_period("2025-07", time_zone="America/New_York"), range(2))
    assert july == again == client.periods()[1]
    assert (july.start, july.end) == (day("2025-06-30T22:00"), day("2025-08-01T04:00"))
    assert all(client.statement("shop", period=one).closed_at for one in ("2025-06", "2025-07"))
    assert [one.id for one in client.accounts(after="b17", limit=2)] == ["b18", "b19"]
    assert len(client.accounts()) == 22
    with Client(api.url, api.key()) as other:
        assert (other.accounts(), other.periods()) == ([], [])


@pytest.mark.req("REF-61")
def test_refunds_and_voids_take_only_free_cash_and_only_once(client):
    """A top-up limits its refunds, and its void takes the rest."""
    client.top_up("shop", 10, reference="a")
    client.top_up("shop", 20, reference="b")
    use(client, "call", 12)
    client.admit("shop", "flat", reserve=3)
    for _ in range(2):
        assert client.refund("shop", 4, reference="r", top_up="a").refundable == 11
    for error, attempt in (
        (Conflict, lambda: client.refund("shop", 5, reference="r", top_up="a")),
        (Conflict, lambda: client.top_up("shop", 4, reference="r")),
        (Conflict, lambda: client.grant_credit("shop", 10, reference="a")),
        (Conflict, lambda: client.refund("shop", 7, reference="s", top_up="a")),
        (NotFound, lambda: client.refund("shop", 1, reference="s", top_up="first")),
        (NotFound, lambda: client.void("shop", "r")),
        (InsufficientFunds, lambda: client.refund("shop", 12, reference="s")),
        (InsufficientFunds, lambda: client.void("shop", "b")),
        (InvalidRequest, lambda: client.grant_credit("shop", 1, reference="s", expires_at=day("2025-01-01"))),
        (InvalidRequest, lambda: client.top_up("shop", 1, reference="s", occurred_at=NEXT_YEAR)),
    ):
        with pytest.raises(error):
            attempt()
    assert [client.void("shop", "a").available for _ in range(2)] == [5, 5]
    assert [(one.kind, one.amount, one.reference, one.origin) for one in client.entries("shop")[2:]] == [
        ("refund", -4, "r", "a"),
        ("void", -6, None, "a"),
    ]
    statement = client.statement("shop")
    assert (figures(statement), statement.refunds, statement.voids) == ((0, 30, 12, 0, 8), 4, 6)


@pytest.mark.req("REF-61")
def test_concurrent_refunds_and_admissions_never_overdraw(client):
    """Exactly as many succeed as the balance covers."""
    client.top_up("shop", 12, reference="pay")

    def take(number):
        with suppress(InsufficientFunds):
            if number % 3:
                return client.refund("shop", 1, reference=f"r{number}")
            return client.admit("shop", "flat", reserve=1)

    with ThreadPoolExecutor(6) as threads:
        assert sum(one is not None for one in threads.map(take, range(30))) == 12
    assert client.account("shop").available == 0


@pytest.mark.req("REF-61")
def test_credit_is_spent_first_and_never_becomes_cash(api, client, tenant):
    """The earliest expiry is spent first. What a correction returns after the expiry expires again."""
    client.top_up("shop", 10, reference="pay")
    use(client, "before", 2)
    client.grant_credit("shop", 5, reference="lasting")
    use(client, "a", 1)
    for _ in range(2):
        client.grant_credit("shop", 4, reference="brief", expires_at=NEXT_YEAR)
    use(client, "b", 3)
    assert funds(client) == (13, 5, 8)
    expire(api, tenant, "brief")
    assert funds(client) == (12, 4, 8)
    client.correct("b", {"images": 1})
    with pytest.raises(InsufficientFunds, match="only 8 USD"):
        client.refund("shop", 9, reference="r")
    expire(api, tenant, sweep=True)
    assert funds(client) == (12, 4, 8)
    use(client, "c", 6)
    assert funds(client) == (6, 0, 6)
    expire(api, tenant, "lasting")
    assert [(one.amount, one.origin) for one in client.entries("shop")[3:]] == [(-1, "brief"), (-2, "brief")]
    assert (client.statement("shop").expired_credit, client.statement("shop").closing_balance) == (3, 6)


@pytest.mark.req("REF-61")
def test_expiry_spares_open_calls_and_credit_pays_an_overdraft(api, client, tenant):
    """Neither leaves a remainder that a later top-up would lose."""
    client.grant_credit("shop", 10, reference="trial", expires_at=NEXT_YEAR)
    client.admit("shop", "flat", reserve=6, run_id="open")
    expire(api, tenant, "trial")
    assert (funds(client), client.account("shop").available) == ((6, 6, 0), 0)
    client.close_run("open", {"images": 2})
    expire(api, tenant)
    assert funds(client) == (0, 0, 0)
    client.top_up("shop", 1, reference="little")
    client.close_run(client.admit("shop", "flat", reserve=1).id, {"images": 4})
    client.grant_credit("shop", 5, reference="sorry")
    client.top_up("shop", 7, reference="pay")
    assert funds(client) == (9, 2, 7)
    client.void("shop", "sorry")
    assert funds(client) == (7, 0, 7)


@pytest.mark.req("REF-62")
def test_an_alert_fires_once_per_crossing(api, client):
    """A reservation is no crossing, and a top-up re-arms only if it reaches the threshold. Debt counts."""

    def alerts():
        with api.pools[Database.BILLING].connection() as billing:
            return [row["balance"] for row in call(billing, "alert_claim_v1", 10)]

    client.top_up("shop", 10, reference="a")
    client.set_low_balance("shop", 5)
    client.admit("shop", "flat", reserve=6, run_id="call")
    assert alerts() == []
    client.close_run("call", {"images": 6})
    BalanceWatch(api.pools[Database.BILLING], has_webhook=False).step(10)
    assert alerts() == [4]
    client.set_low_balance("shop", 5)
    use(client, "more", 2)
    client.top_up("shop", 2, reference="b")
    assert alerts() == []
    client.top_up("shop", 1, reference="c")
    use(client, "again", 2)
    assert (alerts(), alerts()) == ([3], [])
    client.correct("call", {"images": 1})
    assert alerts() == []
    client.correct("call", {"images": 101})
    api.settle()
    assert alerts() == [-92]
    assert client.set_low_balance("shop", None).low_balance is None


def test_the_commands_reach_the_api(api, client, tenant):
    """Each command once, as text or JSON."""
    app = typer.Typer()
    app.add_typer(commands.account_app, name="account")
    app.add_typer(commands.period_app, name="period")
    app.command("statement")(commands.statement)
    runner = CliRunner(env={"OCEANWAY_API_URL": api.url, "OCEANWAY_API_KEY": api.key(tenant)})

    def run(line):
        result = runner.invoke(app, line.split(), catch_exceptions=False)
        assert result.exit_code == 0, result.output
        return result.output

    run("account create eu --currency EUR")
    run("account top-up eu 9.5 --reference p --occurred-at 2025-01-03")
    run("account refund eu 2 --reference r --top-up p --occurred-at 2025-02-01T00:30+01:00")
    run("account credit eu 4 --reference c --expires-at 2999-01-01")
    run("account void eu c")
    run("period close 2025-01")
    assert "2025-01" in run("period list")
    assert "expiry" in run("account show eu")
    assert "7.5 EUR" in run("statement eu --period 2025-01")
    [listed] = json.loads(run("account list --after acme --limit 1 --json"))["accounts"]
    assert Decimal(listed["balance"]) == client.account("eu").balance == Decimal("7.5")
