"""A month's cash movements add up to its statements, and a replaced refund counts once in both."""

import csv
import io
import random
from collections import Counter
from datetime import UTC, datetime
from decimal import Decimal

import pytest

from oceanway.api import accounts
from packages.oceanway.tests.api.test_stripe import pi, take  # noqa: F401 - fixtures
from packages.oceanway.tests.kit.stripe_events import checkout, dispute, refund, refunded

# ruff: noqa: F811

pytestmark = pytest.mark.req("REF-68")

DAY = 86_400


def during(month):
    """A time in a month of 2025."""
    return datetime(2025, month, 20, tzinfo=UTC)


@pytest.fixture
def papers(client, oceanway):
    """Compare a month's export with its statements. Gives the top-ups and refunds of `acme`, and the rows."""

    def papers(month):
        code, output, errors = oceanway("period", "cash", f"2025-{month:02}", "--csv")
        assert code == 0, errors
        rows, sums = list(csv.DictReader(io.StringIO(output))), Counter()
        for row in rows:
            sums[row["account"], row["kind"]] += Decimal(row["amount"])
        for account in client.accounts():
            one = client.statement(account.id, period=f"2025-{month:02}")
            stated = [one.top_ups, -one.refunds, -one.voids]
            assert [sums[account.id, kind] for kind in ("top_up", "refund", "void")] == stated
            assert one.opening_balance + sum(stated) == one.closing_balance
        return sums["acme", "top_up"], -sums["acme", "refund"], rows

    return papers


@pytest.mark.parametrize("kind", ["refund", "chargeback"])
def test_an_entry_that_replaces_stripes_counts_once(client, tenant, take, pi, papers, kind):
    """50 paid and 10 taken back, before and after the close."""
    taken = [refund(pi, "re_1", 1000), refunded(pi, 1000, at=15)] if kind == "refund" else [dispute(pi, 1000)]
    take(checkout(pi, "acme", 5000, tenant=tenant), *taken)
    getattr(client, kind)("acme", 10, reference="ticket", top_up=pi, occurred_at=during(1))
    client.dismiss_payment(pi)
    january = papers(1)
    client.close_period("2025-01")
    assert (january[:2], papers(1), papers(2)) == ((50, 10), january, (0, 0, []))
    assert (client.statement("acme").top_ups, client.statement("acme").refunds) == (51, 10)


@pytest.mark.parametrize("month", [1, 2, 3])
def test_a_replacement_leaves_a_closed_month_alone(client, tenant, take, pi, papers, month):
    """The entry and the reversal cancel out in an open month."""
    take(checkout(pi, "acme", 5000, tenant=tenant), refund(pi, "re_1", 1000))
    client.close_period("2025-01")
    january = papers(1)
    client.refund("acme", 10, reference="ticket", top_up=pi, occurred_at=during(month))
    assert (papers(1), papers(2)[:2], papers(3)[:2]) == (january, (0, 0), (0, 0))


def test_cash_that_stripe_returns_is_a_top_up_in_its_own_month(client, tenant, take, pi, papers):
    """A dispute in February over a payment of January was won."""
    take(checkout(pi, "acme", 5000, tenant=tenant), dispute(pi, 5000, at=35 * DAY))
    client.refund("acme", 1, reference="unrelated", top_up="first")
    take(dispute(pi, 5000, "closed", "won", at=40 * DAY))
    assert (papers(1)[:2], papers(2)[:2]) == ((50, 0), (50, 50))


def test_an_earlier_releases_statement_stays_gross(api, client, tenant, take, pi, papers, oceanway):
    """The export is refused until the statement is stored, and then follows it."""
    take(checkout(pi, "acme", 5000, tenant=tenant), refund(pi, "re_1", 1000))
    client.refund("acme", 10, reference="ticket", top_up=pi, occurred_at=during(1))
    api.sql("select api.period_close_v1(%s, %s, '2025-01', null)", tenant, f"ow.api/{tenant}|")
    assert "a close is not finished" in oceanway("period", "cash", "2025-01")[2]
    gross = """insert into api.statement
        select a, p.month, jsonb_set(c.document, '{funds_after}', c.stated -> 'funds'), c.stated
        from api.period as p, concat('ow.api/', p.tenant, '|acme') as a, api.period_compute(a, p) as c
        where p.tenant = %s"""
    api.sql(gross, tenant)
    assert (papers(1)[:2], papers(2)) == ((60, 20), (0, 0, []))


def test_each_entry_is_on_one_list_whenever_it_is_posted(client, papers, monkeypatch):
    """Entries with random dates arrive between the closes. One that is late for its month goes to the next open one."""
    monkeypatch.setattr(accounts, "CASH_ACCOUNTS_MAX", 1)
    seed = random.randrange(10**6)
    chance, due = random.Random(seed), {}
    client.create_account("globex", "EUR")
    for account in ("acme", "globex"):
        client.top_up(account, 1000, reference=account)
    for month in (1, 2, 3):
        for number in range(12):
            name, dated, post = f"{month}.{number}", chance.randint(1, 3), chance.choice([client.top_up, client.refund])
            post(chance.choice(["acme", "globex"]), chance.randint(1, 3), reference=name, occurred_at=during(dated))
            due[name] = max(month, dated)
        client.close_period(f"2025-{month:02}")
    listed = [(row["reference"], month) for month in (1, 2, 3, 4) for row in papers(month)[2]]
    assert sorted(listed) == sorted(due.items()), f"seed {seed}"


@pytest.mark.parametrize("is_named", [True, False])
def test_the_guides_example_of_two_refunded_payments(client, tenant, take, pi, is_named):
    """An entry without a top-up counts toward both, until a dismissal uses it up."""
    payments = pi, f"{pi}b"
    take(*(checkout(one, "acme", 5000, tenant=tenant) for one in payments))
    client.refund("acme", 30, reference="ticket", top_up=pi if is_named else None)
    take(*(refund(one, f"re_{one}", 3000) for one in payments))
    assert (client.statement("acme").refunds, len(client.unbooked_payments())) == ((60, 1) if is_named else (30, 2))
    for one in client.unbooked_payments():
        client.dismiss_payment(one.id)
    assert client.statement("acme").refunds == 60
