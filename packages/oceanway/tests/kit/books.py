"""What the account `shop` must show after a history of calls and payments."""

from collections import Counter
from datetime import UTC, datetime
from decimal import Decimal
from zoneinfo import ZoneInfo

from oceanway.installation.layout import Database
from packages.oceanway.tests.kit.funds import Funds

BERLIN = ZoneInfo("Europe/Berlin")
CHANGE = datetime(2025, 2, 10, tzinfo=UTC)
OLD = {"input_tokens": "3", "output_tokens": "15", "cached_input_tokens": "0.3"}
NEW = {"input_tokens": "2.5", "output_tokens": "10", "cached_input_tokens": "0.25"}
CREDIT_USED = """
select split_part(call_id, '|', 2), split_part(credit_ref, '|', 2), sum(high - low) from api.credit_use
where account = %s and credit_ref is not null group by 1, 2"""
CREDIT_ORDER = """
select split_part(call_id, '|', 2), high from api.credit_use
where account = %s and credit_ref is not null order by ordinal"""


def price(at, usage):
    """The cost of one call."""
    return sum(Decimal((NEW if at >= CHANGE else OLD)[unit]) * quantity / 1_000_000 for unit, quantity in usage.items())


class Books:
    """What the customer owes, from the list of calls and payments alone."""

    def __init__(self, tenant):
        self.calls, self.payments, self.closed = {}, [], {}
        self.tenant, self.projects, self.funds, self.is_purged = tenant, {}, Funds(), False
        self.collect_debt, self.has_collected, self.limits = True, False, {}

    def used(self, project):
        """What a project has spent this year, and what it holds."""
        year, names = datetime.now(UTC).year, {name for name, one in self.projects.items() if one == project}
        spent = sum(price(at, usage) for name, (at, usage) in self.calls.items() if name in names and at.year == year)
        return spent, sum(hold for name, hold in self.funds.holds.items() if name in names)

    def allowed(self, name):
        """The largest hold that the limits admit for a new call."""
        project = self.projects[name]
        limit = project and self.limits.get(project, self.limits.get(None))
        return Decimal("inf") if limit is None else limit - sum(self.used(project))

    def cost(self, month=None):
        """Of the calls up to the end of a month."""
        return sum(price(at, usage) for at, usage in self.calls.values() if month is None or month_of(at) <= month)

    def balance(self, month=None):
        """At the end of a month, as known now, without credit."""
        return sum(amount for at, amount in self.payments if month is None or month_of(at) <= month) - self.cost(month)

    def bill(self, name, at, usage):
        """Add or replace a call."""
        self.calls[name] = at, usage
        self.funds.costs[name] = price(at, usage)

    def undo(self, name):
        """Remove a call."""
        del self.calls[name]
        self.funds.correct(name, 0)

    def pay(self, at, amount):
        """A top-up, refund or void."""
        self.payments.append((at, amount))
        self.funds.deposit(amount)

    def close(self, client, month, previous):
        """Close a month and check its statement. Whatever changed in earlier months is an adjustment."""
        client.close_period(month, time_zone=BERLIN.key)
        found, opening = client.statement("shop", period=month), self.closed.get(previous)
        stated = sum(one.billed for one in self.closed.values())
        assert (found.opening_balance, found.closing_balance) == (
            opening.closing_balance if opening else 0,
            self.balance(month),
        )
        assert (found.total, found.adjusted) == (self.cost(month) - self.cost(previous), self.cost(previous) - stated)
        assert found.opening_balance + found.top_ups - found.refunds - found.billed == found.closing_balance
        self.closed[month] = found
        return found

    def settle(self, api, client):
        """Bill everything, then compare. The ledger no longer differs from the account."""
        api.settle()
        api.settle()
        self.may_collect()
        self.check(api, client)
        assert client.statement("shop").pending_runs == len(self.funds.holds)
        assert client.account("shop").debt == sum(case.amount for case in client.cases())

    def may_collect(self):
        """The workers have run, so the next check accepts less debt if the policy collects it."""
        self.has_collected = self.collect_debt

    def check(self, api, client):
        """Compare, however far the pipeline has come. Only which cases the collector has paid is taken on trust."""
        funds = self.funds
        runs = client.runs(list(self.calls))
        with api.pipeline.connect(Database.BILLING) as billing:
            used = billing.execute(CREDIT_USED, (f"ow.api/{self.tenant}|shop",)).fetchall()
            order = billing.execute(CREDIT_ORDER, (f"ow.api/{self.tenant}|shop",)).fetchall()
            assert billing.execute("select * from billing.audit_balance").fetchall() == []
        debts = {run.id: sum(line.debt for line in run.lines) for run in runs}
        for name, debt in debts.items():
            owed = funds.debts.get(name, 0)
            assert debt == owed or (self.has_collected and debt < owed), name
        self.has_collected = False
        funds.rest(debts, [(name, high) for name, high in order if funds.debts.get(name)])
        account, statement = client.account("shop"), client.statement("shop")
        assert account.balance == funds.balance == self.balance() + funds.granted - funds.expired
        assert (account.credit, account.refundable) == (funds.credit, funds.refundable)
        assert (account.reserved, account.charged + account.debt) == (sum(funds.holds.values()), self.cost())
        assert (statement.charged, statement.debt) == (account.charged, account.debt)
        assert (statement.credits, statement.expired_credit) == (funds.granted, funds.expired)
        assert statement.top_ups - statement.refunds - statement.voids == self.balance() + self.cost()
        march = client.statement("shop", datetime(2025, 3, 1, tzinfo=UTC))
        assert march.closing_balance == statement.closing_balance == funds.balance
        bills = {run.id: run.total for run in runs}
        assert bills == {name: price(*self.calls[name]) for name in bills}
        assert self.is_purged or bills.keys() == self.calls.keys()
        assert {(name, credit): amount for name, credit, amount in used if name} == {
            key: amount for key, amount in funds.paid_by_credit().items() if key[0] in bills
        }
        totals = Counter()
        for name, (at, usage) in self.calls.items():
            totals[self.projects.get(name)] += price(at, usage)
        assert {one.value: one.total for one in client.totals("project", "shop") if one.total} == totals
        limited = {one.value: (one.spent, one.held) for one in client.limits("shop")}
        for project in ("search", "chat") if None in self.limits else self.limits:
            assert limited.get(project, (0, 0)) == self.used(project)
        assert {month: client.statement("shop", period=month) for month in self.closed} == self.closed
        assert not any(count for name, count in api.prove()._asdict().items() if name.startswith("wrong"))


def month_of(at):
    """The seller's month."""
    return f"{at.astimezone(BERLIN):%Y-%m}"
