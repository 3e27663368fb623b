"""A seller's two months, and random sequences of the same operations, against an oracle that uses only `Decimal`."""

import json
import os
import random
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from zoneinfo import ZoneInfo

import pytest

from oceanway.api.store import call
from oceanway.cli.main import run
from oceanway.client import Conflict, InsufficientFunds, UsageRecord
from oceanway.installation.layout import Database
from tests.oceanway.kit.retention import simulated

BERLIN = ZoneInfo("Europe/Berlin")
CHANGE = datetime(2025, 2, 10, tzinfo=UTC)
OLD = {"input_tokens": "3", "output_tokens": "15", "cached_input_tokens": "0.3"}
NEW = {"input_tokens": "2.5", "output_tokens": "10", "cached_input_tokens": "0.25"}
PURGE = """
select api.window_purge_v1(e.window_id, sha256(e.lines)) from api.window_export_v1(interval '0') as e"""

pytestmark = pytest.mark.req("REF-59", "REF-37")


def price(at, usage):
    """The cost of one call."""
    return sum(Decimal((NEW if at >= CHANGE else OLD)[unit]) * quantity / 1_000_000 for unit, quantity in usage.items())


class Credit:
    """Promotional credit, as a stack of what has paid for the charges. The source None is cash."""

    def __init__(self):
        self.left, self.ends, self.ended, self.spent, self.expired = Counter(), {}, set(), [], 0

    def follow(self, charged, cash):
        """Pay for new charges and an overdraft, earliest end first, or return what was spent last."""
        self._take_back(sum(amount for _, amount in self.spent) - charged)
        self._take_back(sum(amount for source, amount in self.spent if source is None) - cash)
        for name in self.ended:
            self.expired += self.left.pop(name, 0)
        due = charged - sum(amount for _, amount in self.spent)
        for name in sorted(self.left, key=self.ends.get):
            part = min(due, self.left[name])
            self.spent.append((name, part))
            self.left[name] -= part
            due -= part
        self.spent.append((None, due))

    def _take_back(self, excess):
        while excess > 0:
            source, amount = self.spent.pop()
            if amount > excess:
                self.spent.append((source, amount - excess))
            if source is not None:
                self.left[source] += min(amount, excess)
            excess -= amount


class Books:
    """What the customer owes, from the list of calls and payments alone."""

    def __init__(self):
        self.calls, self.payments, self.closed = {}, [], {}
        self.projects, self.credit, self.granted = {}, Credit(), 0

    def cost(self, month=None):
        """Of the calls up to the end of a month."""
        return sum(price(at, usage) for at, usage in self.calls.values() if month is None or month_of(at) <= month)

    def balance(self, month=None):
        """At the end of a month, as known now, without credit."""
        return sum(amount for at, amount in self.payments if month is None or month_of(at) <= month) - self.cost(month)

    def refundable(self):
        """The cash, once everything is settled."""
        return max(self.balance() + self.granted - self.credit.expired - self.credit.left.total(), 0)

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

    def check(self, api, client):
        """Settle everything, then compare. Only the split of the cost into charges and debt is taken on trust."""
        api.settle()
        api.settle()
        with api.pools[Database.BILLING].connection() as billing:
            call(billing, "credit_expire_v1", 100, True)  # noqa: FBT003
        account, statement = client.account("shop"), client.statement("shop")
        self.credit.follow(self.cost() - account.debt, sum(amount for _, amount in self.payments))
        assert account.balance == self.balance() + self.granted - self.credit.expired
        assert (account.credit, account.refundable) == (self.credit.left.total(), self.refundable())
        assert (statement.total, statement.pending_runs) == (self.cost(), 0)
        assert (statement.credits, statement.expired_credit) == (self.granted, self.credit.expired)
        assert statement.top_ups - statement.refunds - statement.voids == self.balance() + self.cost()
        totals = Counter()
        for name, (at, usage) in self.calls.items():
            totals[self.projects.get(name)] += price(at, usage)
        assert {one.value: one.total for one in client.totals("project", "shop") if one.total} == totals
        assert {month: client.statement("shop", period=month) for month in self.closed} == self.closed
        assert not any(count for name, count in api.prove()._asdict().items() if name.startswith("wrong"))


def month_of(at):
    """The seller's month."""
    return f"{at.astimezone(BERLIN):%Y-%m}"


@pytest.fixture
def books(client):
    """An account, and a price book whose prices fall on 10 February."""
    client.create_account("shop")
    client.publish_prices("large", OLD, per=1_000_000)
    client.publish_prices("large", NEW, per=1_000_000, version="2", effective_at=CHANGE)
    return Books()


def settling(api, action):
    """Run the pipeline while the action waits for it."""
    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(action)
        while not result.done():
            api.settle()
        return result.result()


def test_two_months(api, client, books, tenant, tmp_path, monkeypatch, capsys):
    """A price change, a bad import and its undo, a late correction and a refund."""
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", api.key(tenant))

    def command(*arguments):
        assert settling(api, lambda: run([*map(str, arguments), "--json"])) == 0
        return json.loads(capsys.readouterr().out.splitlines()[-1])

    def export(name, rows):
        lines = [
            f"{key},{at.isoformat()},{usage['input_tokens']},{usage['output_tokens']}"
            for key, (at, usage) in rows.items()
        ]
        (tmp_path / name).write_text("\n".join(["id,time,input_tokens,output_tokens", *lines]))
        command("import", tmp_path / name, "--account", "shop", "--price-book", "large", "--run-per-row")
        books.calls |= rows

    def rows(first, step, count, scale=1):
        times = {f"r{first:%m%d}-{n}": (n, first + n * step) for n in range(count)}
        return {
            key: (at, {"input_tokens": (1_001 + 37 * n) * scale, "output_tokens": 70 + n})
            for key, (n, at) in times.items()
        }

    paid_at = datetime(2025, 1, 2, tzinfo=UTC)
    client.top_up("shop", 50, reference="invoice-1", occurred_at=paid_at)
    books.payments.append((paid_at, 50))
    export(
        "january.csv", rows(datetime(2025, 1, 31, 20, 30, tzinfo=UTC), timedelta(hours=1), 6)
    )  # three are February's
    mistaken = rows(datetime(2025, 1, 5, tzinfo=UTC), timedelta(days=1), 4, scale=1_000)
    export("mistaken.csv", mistaken)
    books.check(api, client)
    assert books.close(client, "2025-01", "2024-12").runs == 7

    command("import", "--undo", client.imports()[0].id)
    books.calls = {key: call for key, call in books.calls.items() if key not in mistaken}
    books.check(api, client)
    export("repaired.csv", rows(datetime(2025, 1, 5, tzinfo=UTC), timedelta(days=1), 4))
    export("february.csv", rows(CHANGE - timedelta(seconds=2), timedelta(seconds=1), 5, scale=3))
    cached = {"input_tokens": 101, "cached_input_tokens": 900, "output_tokens": 95}
    client.correct("r0131-0", cached)
    books.calls["r0131-0"] = books.calls["r0131-0"][0], cached
    refunded_at = datetime(2025, 2, 20, tzinfo=UTC)
    client.refund("shop", "12.34", reference="refund-1", top_up="invoice-1", occurred_at=refunded_at)
    books.payments.append((refunded_at, Decimal("-12.34")))
    books.check(api, client)
    february = books.close(client, "2025-02", "2025-01")
    assert (february.refunds, february.runs, february.adjusted < -12) == (Decimal("12.34"), 8, True)
    assert {line.price_book_version for line in february.lines} == {"1", "2"}
    books.check(api, client)
    assert api.prove().is_complete


class Machine:
    """Each method is one operation. A refusal must have a reason that the model knows."""

    def __init__(self, api, client, books, site, rng):
        self.api, self.client, self.books, self.site, self.rng = api, client, books, site, rng
        self.months, self.imports, self.records, self.is_purged = [f"2025-{n:02}" for n in range(1, 13)], [], {}, False
        self.count, self.top_ups = 0, []

    def _name(self):
        self.count += 1
        return f"n{self.count}"

    def _usage(self):
        return {unit: self.rng.randrange(1, 20_000) for unit in self.rng.sample(sorted(OLD), self.rng.randint(1, 3))}

    def _tags(self, name):
        project = self.books.projects[name] = self.rng.choice(["search", "chat", None])
        return project and {"project": project}

    def top_up(self):
        """Pays debt too."""
        self.top_ups.append(self._name())
        self.client.top_up("shop", "0.4", reference=self.top_ups[-1])
        self.books.payments.append((datetime.now(UTC), Decimal("0.4")))

    def void(self):
        """Of the last top-up, exactly if its cash is still there."""
        self.settle()
        if self.books.refundable() >= Decimal("0.4"):
            self.client.void("shop", self.top_ups.pop())
            self.books.payments.append((datetime.now(UTC), Decimal("-0.4")))
        elif self.top_ups:
            with pytest.raises(InsufficientFunds):
                self.client.void("shop", self.top_ups[-1])

    def grant(self):
        """Credit, which may end before earlier credit."""
        self.settle()
        name, credit = self._name(), self.books.credit
        credit.ends[name] = datetime.now(UTC) + timedelta(days=1_000, seconds=self.rng.randrange(10**6))
        self.client.grant_credit("shop", "0.15", reference=name, expires_at=credit.ends[name])
        credit.left[name] = Decimal("0.15")
        self.books.granted += Decimal("0.15")
        self.settle()

    def end_credit(self):
        """By a void or by its date."""
        if names := sorted(self.books.credit.ends.keys() - self.books.credit.ended):
            self.settle()
            name = self.rng.choice(names)
            if self.rng.random() < 0.5:
                self.client.void("shop", name)
            else:
                ended = "update api.credit set ends_at = now() where ends_at = %s"
                self.api.sql(ended, self.books.credit.ends[name])
            self.books.credit.ended.add(name)
            self.settle()

    def refund(self):
        """Never more than the balance."""
        try:
            self.client.refund("shop", "0.1", reference=self._name())
        except InsufficientFunds:
            return
        self.books.payments.append((datetime.now(UTC), Decimal("-0.1")))

    def meter(self):
        """The cost may exceed the reservation and the balance."""
        name, usage = self._name(), self._usage()
        try:
            own_run = self.rng.random() < 0.3
            self.client.admit("shop", "large", reserve="0.05", run_id=name, own_run=own_run, tags=self._tags(name))
        except InsufficientFunds:
            return
        self.client.close_run(name, usage)
        self.books.calls[name] = datetime.now(UTC), usage

    def record(self):
        """Past usage, perhaps of a closed month, as an import."""
        at = datetime(2025, 1, 1, tzinfo=UTC) + timedelta(hours=self.rng.randrange(24 * 80))
        name, usage = self._name(), self._usage()
        tags = self._tags(name)
        record = UsageRecord(id=name, account="shop", price_book="large", usage=usage, occurred_at=at, tags=tags)
        begun = self.client.begin_import(name, digest=name)
        [result] = self.client.record([record], import_id=begun.id, own_run=self.rng.random() < 0.3)
        if result.status == "accepted":
            self.books.calls[name], self.records[name] = (at, usage), record
            self.imports.append((begun.id, name))
        else:
            assert result.problem.status == 402

    def repeat(self):
        """Also after a correction or a purge."""
        if self.records:
            assert {one.status for one in self.client.record(list(self.records.values()))} == {"duplicate"}

    def correct(self):
        """Adds, removes, raises and lowers units."""
        if self.books.calls:
            name, usage = self.rng.choice(sorted(self.books.calls)), self._usage()
            try:
                self.client.correct(name, usage)
            except Conflict:
                assert self.is_purged
                return
            self.books.calls[name] = self.books.calls[name][0], usage

    def lower(self):
        """A cheaper correction never takes money or adds debt, not even on its way through the pipeline."""
        self.settle()
        if not self.books.calls:
            return
        name, usage = self.rng.choice(sorted(self.books.calls)), self._usage()
        at, old = self.books.calls[name]
        if price(at, usage) > price(at, old):
            usage = {unit: int(quantity * price(at, old) / price(at, usage)) for unit, quantity in usage.items()}
        before = self.client.account("shop")
        try:
            self.client.correct(name, usage)
        except Conflict:
            assert self.is_purged
            return
        self.books.calls[name] = at, usage
        for step in [lambda: None, *[lambda: self.api.forwarder.step(1000), self.api.pipeline.settle] * 3]:
            step()
            now = self.client.account("shop")
            assert (now.balance >= before.balance, now.debt <= before.debt) == (True, True)
            assert now.available >= min(before.available, 0)

    def undo(self):
        """Of the last import."""
        if self.imports:
            import_id, name = self.imports.pop()
            try:
                settling(self.api, lambda: self.client.undo_import(import_id))
            except Conflict:
                assert self.is_purged
                return
            del self.books.calls[name], self.records[name]

    def settle(self):
        """Posts every window."""
        self.books.check(self.api, self.client)

    def close(self):
        """The next month."""
        self.settle()
        self.books.close(self.client, self.months.pop(0), max(self.books.closed, default="2024-12"))

    def purge(self):
        """Every settled window."""
        with self.api.pipeline.connect(Database.BILLING) as connection:
            while connection.execute(PURGE).fetchall():
                self.is_purged = True

    def purge_runs(self):
        """The facts of every settled run, by the retention policy."""
        self.settle()
        self.site.advance(100)
        self.site.maintain()
        self.site.purge(batch=50)
        self.is_purged = True
        assert self.site.purged()


WEIGHTS = {"top_up": 3, "refund": 1, "meter": 5, "record": 6, "repeat": 1, "correct": 8, "undo": 1}
WEIGHTS |= {"settle": 2, "close": 1, "purge": 1, "void": 1, "grant": 2, "end_credit": 1, "lower": 2}


@pytest.fixture(scope="module")
def site(api, tmp_path_factory):
    """A retention policy on a simulated clock."""
    with simulated(api.pipeline, tmp_path_factory.mktemp("archive")) as site:
        yield site


@pytest.mark.parametrize("seed", range(int(os.environ.get("OCEANWAY_MODEL_SEEDS", "1"))))
def test_random_operations(api, client, books, site, seed):
    """Funds are scarce, so corrections often open debt. OCEANWAY_MODEL_SEEDS sets the number of sequences."""
    rng = random.Random(seed)
    machine = Machine(api, client, books, site, rng)
    steps = rng.choices(list(WEIGHTS), list(WEIGHTS.values()), k=45)
    for step in ["top_up", "grant", *steps[:30], "purge", "purge_runs", *steps[30:], "settle"]:
        print(f"seed {seed}: {step}")  # noqa: T201
        getattr(machine, step)()
