"""A seller's two months, and random sequences of the same operations, against an oracle that uses only `Decimal`."""

import json
import os
import random
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import partial

import pytest

from oceanway.api.store import call
from oceanway.cli.main import run
from oceanway.client import Conflict, InsufficientFunds, UsageRecord
from oceanway.installation.layout import Database
from packages.oceanway.tests.kit.books import CHANGE, NEW, OLD, Books, price
from packages.oceanway.tests.kit.retention import simulated
from tests.kit.seeds import varied

TOP_UP, HOLD = Decimal("0.4"), Decimal("0.05")
PURGE = """
select api.window_purge_v1(e.window_id, sha256(e.lines)) from api.window_export_v1(interval '0') as e"""

pytestmark = pytest.mark.req("REF-59", "REF-37")


@pytest.fixture
def books(client, tenant):
    """An account, and a price book whose prices fall on 10 February."""
    client.create_account("shop")
    client.publish_prices("large", OLD, per=1_000_000)
    client.publish_prices("large", NEW, per=1_000_000, version="2", effective_at=CHANGE)
    return Books(tenant)


def settling(api, action):
    """Run the pipeline while the action waits for it."""
    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(action)
        while not result.done():
            api.settle()
        return result.result()


@pytest.mark.scenario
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
        for key, (at, usage) in rows.items():
            books.bill(key, at, usage)

    def rows(first, step, count, scale=1):
        times = {f"r{first:%m%d}-{n}": (n, first + n * step) for n in range(count)}
        return {
            key: (at, {"input_tokens": (1_001 + 37 * n) * scale, "output_tokens": 70 + n})
            for key, (n, at) in times.items()
        }

    paid_at = datetime(2025, 1, 2, tzinfo=UTC)
    client.top_up("shop", 50, reference="invoice-1", occurred_at=paid_at)
    books.pay(paid_at, 50)
    export(
        "january.csv", rows(datetime(2025, 1, 31, 20, 30, tzinfo=UTC), timedelta(hours=1), 6)
    )  # three are February's
    mistaken = rows(datetime(2025, 1, 5, tzinfo=UTC), timedelta(days=1), 4, scale=1_000)
    export("mistaken.csv", mistaken)
    books.settle(api, client)
    assert books.close(client, "2025-01", "2024-12").runs == 7

    command("import", "--undo", client.imports()[0].id)
    for key in mistaken:
        books.undo(key)
    books.settle(api, client)
    export("repaired.csv", rows(datetime(2025, 1, 5, tzinfo=UTC), timedelta(days=1), 4))
    export("february.csv", rows(CHANGE - timedelta(seconds=2), timedelta(seconds=1), 5, scale=3))
    cached = {"input_tokens": 101, "cached_input_tokens": 900, "output_tokens": 95}
    client.correct("r0131-0", cached)
    books.bill("r0131-0", books.calls["r0131-0"][0], cached)
    refunded_at = datetime(2025, 2, 20, tzinfo=UTC)
    client.refund("shop", "12.34", reference="refund-1", top_up="invoice-1", occurred_at=refunded_at)
    books.pay(refunded_at, Decimal("-12.34"))
    books.settle(api, client)
    february = books.close(client, "2025-02", "2025-01")
    assert (february.refunds, february.runs, february.adjusted < -12) == (Decimal("12.34"), 8, True)
    assert {line.price_book_version for line in february.lines} == {"1", "2"}
    books.settle(api, client)
    assert api.prove().is_complete


class Machine:
    """Each method is one operation, and none waits for the pipeline. The model predicts each refusal for funds."""

    def __init__(self, api, client, books, site, rng):
        self.api, self.client, self.books, self.site, self.rng = api, client, books, site, rng
        self.months, self.imports, self.records = [f"2025-{n:02}" for n in range(1, 13)], [], {}
        self.count, self.top_ups, self.funds, self.last = 0, [], books.funds, None
        self.chargebacks = []

    def _name(self):
        self.count += 1
        return f"n{self.count}"

    def _usage(self):
        return {unit: self.rng.randrange(1, 20_000) for unit in self.rng.sample(sorted(OLD), self.rng.randint(1, 3))}

    def _tags(self, name):
        project = self.books.projects[name] = self.rng.choice(["search", "chat", None])
        return project and {"project": project}

    def _is_covered(self, funds, amount, action):
        if funds >= amount:
            action()
        else:
            with pytest.raises(InsufficientFunds):
                action()
        return funds >= amount

    def top_up(self):
        """Pays debt too."""
        self.top_ups.append(self._name())
        self.client.top_up("shop", TOP_UP, reference=self.top_ups[-1])
        self.books.pay(datetime.now(UTC), TOP_UP)

    def void(self):
        """Of the last top-up, whose reference is then used up."""
        if self.top_ups and self._is_covered(
            self.funds.refundable, TOP_UP, lambda: self.client.void("shop", self.top_ups[-1])
        ):
            self.books.pay(datetime.now(UTC), -TOP_UP)
            with pytest.raises(Conflict, match="voided"):
                self.client.top_up("shop", TOP_UP, reference=self.top_ups.pop())

    def chargeback(self):
        """It is never refused."""
        self.chargebacks.append(self._name())
        self.client.chargeback("shop", TOP_UP / 2, reference=self.chargebacks[-1])
        self.books.pay(datetime.now(UTC), -TOP_UP / 2)

    def win_dispute(self):
        """The oldest."""
        if self.chargebacks:
            self.client.reverse_chargeback("shop", self.chargebacks.pop(0))
            self.books.pay(datetime.now(UTC), TOP_UP / 2)

    def grant(self):
        """Credit, which may end before earlier credit."""
        name, end = self._name(), datetime.now(UTC) + timedelta(days=1_000, seconds=self.rng.randrange(10**6))
        self.client.grant_credit("shop", "0.15", reference=name, expires_at=end)
        self.funds.grant(name, Decimal("0.15"), end)

    def end_credit(self):
        """By a void or by its date."""
        if names := sorted(self.funds.ends.keys() - self.funds.ended):
            name = self.rng.choice(names)
            if self.rng.random() < 0.5:
                self.client.void("shop", name)
            else:
                self.api.sql("update api.credit set ends_at = now() where ends_at = %s", self.funds.ends[name])
                with self.api.pools[Database.BILLING].connection() as billing:
                    call(billing, "credit_expire_v1", 100, False)  # noqa: FBT003
            self.funds.end(name, datetime.now(UTC))

    def refund(self, amount=0):
        """Sometimes of all that is refundable."""
        amount = amount or self.rng.choice([Decimal("0.1"), self.funds.refundable or 1_000])
        if self._is_covered(
            self.funds.refundable, amount, lambda: self.client.refund("shop", amount, reference=self._name())
        ):
            self.books.pay(datetime.now(UTC), -amount)

    def admit(self):
        """The call stays open."""
        name, own_run = self._name(), self.rng.random() < 0.3
        admit = partial(self.client.admit, "shop", "large", run_id=name, own_run=own_run, tags=self._tags(name))
        if self._is_covered(min(self.funds.free, self.books.allowed(name)), HOLD, lambda: admit(reserve=HOLD)):
            self.funds.holds[name] = HOLD

    def limit(self):
        """Sets, changes or removes the limit of a project, or the default."""
        project, limits = self.rng.choice(["search", None]), self.books.limits
        name = {"tag": "project", "value": project, "period": "year"}
        if project in limits and self.rng.random() < 0.3:
            assert self.client.remove_limit("shop", **name).amount == limits.pop(project)
        else:
            limits[project] = Decimal(self.rng.randrange(40)) / 100
            self.client.set_limit("shop", limits[project], time_zone="UTC", new_tag=True, **name)

    def finish(self):
        """The cost may exceed the reservation and the balance."""
        if not self.funds.holds:
            self.admit()
        if self.funds.holds:
            self.last, usage = self.rng.choice(sorted(self.funds.holds)), self._usage()
            self.client.close_run(self.last, usage)
            del self.funds.holds[self.last]
            self.books.bill(self.last, datetime.now(UTC), usage)

    def record(self):
        """Past usage, perhaps of a closed month, as an import."""
        at = datetime(2025, 1, 1, tzinfo=UTC) + timedelta(hours=self.rng.randrange(24 * 80))
        at = self.rng.choice([at, at, datetime.now(UTC)])
        name, usage = self._name(), self._usage()
        tags = self._tags(name)
        record = UsageRecord(id=name, account="shop", price_book="large", usage=usage, occurred_at=at, tags=tags)
        begun = self.client.begin_import(name, digest=name)
        [result] = self.client.record([record], import_id=begun.id, own_run=self.rng.random() < 0.3)
        if self.funds.free >= price(at, usage):
            self.books.bill(name, at, usage)
            self.records[name], self.last = record, name
            self.imports.append((begun.id, name))
        else:
            assert result.problem.status == 402

    def repeat(self):
        """Also after a correction or a purge."""
        if self.records:
            assert {one.status for one in self.client.record(list(self.records.values()))} == {"duplicate"}

    def correct(self):
        """Changes the units, or scales them all; often of the call that was changed last."""
        if not self.books.calls:
            return
        if self.last not in self.books.calls or self.rng.random() < 0.5:
            self.last = self.rng.choice(sorted(self.books.calls))
        (at, old), factor = self.books.calls[self.last], self.rng.choice([None, 0.3, 0.7, 1.5, 3])
        usage = {unit: int(quantity * factor) + 1 for unit, quantity in old.items()} if factor else self._usage()
        try:
            answer = self.client.correct(self.last, usage)
        except Conflict:
            assert self.books.is_purged
            return
        assert answer.total == price(at, usage)
        self.funds.correct(self.last, price(at, usage))
        assert sum(line.debt for line in answer.lines) == self.funds.debts[self.last]
        self.books.bill(self.last, at, usage)

    def overspend(self):
        """Takes out the cash, and corrects a call twice, so that debt is common and often follows a payment."""
        for step in (partial(self.refund, self.funds.refundable), self.correct):
            step()
            self.books.check(self.api, self.client)
        self.correct()

    def recover(self):
        """Funds arrive just after a correction, and another one follows."""
        for step in (self.correct, self.rng.choice([self.top_up, self.grant])):
            step()
            self.books.check(self.api, self.client)
        self.rng.choice([self.correct, self.settle])()

    def undo(self):
        """Of any import. It returns what has been charged for the call."""
        if self.imports:
            import_id, name = self.imports.pop(self.rng.randrange(len(self.imports)))
            with self.api.pools[Database.BILLING].connection() as billing:
                call(billing, "import_undo_v1", self.books.tenant, import_id, 10)
                [found] = call(billing, "import_list_v2", self.books.tenant, import_id, 0, 1)
            if found["refusal"]:
                assert (self.books.is_purged, found["returned"]) == (True, {})
                return
            assert Decimal(found["returned"]["USD"]) == price(*self.books.calls[name]) - self.funds.debts.get(name, 0)
            self.books.undo(name)
            del self.records[name]

    def forward(self):
        """Posts every window, and passes on the reports."""
        self.api.forwarder.step(1000)

    def post(self):
        """The ledger gets what was forwarded, which later corrections may have superseded. It overdraws nothing."""
        before = self.client.account("shop").available
        self.api.pipeline.settle()
        self.books.may_collect()
        assert self.client.account("shop").available >= min(before, 0)

    def settle(self):
        """Until nothing is pending."""
        self.books.settle(self.api, self.client)

    def close(self):
        """The next month."""
        if self.months:
            self.books.close(self.client, self.months.pop(0), max(self.books.closed, default="2024-12"))

    def purge(self):
        """Every settled window."""
        with self.api.pipeline.connect(Database.BILLING) as connection:
            while connection.execute(PURGE).fetchall():
                self.books.is_purged = True

    def purge_runs(self):
        """The facts of every settled run, by the retention policy."""
        self.settle()
        self.site.advance(100)
        self.site.maintain()
        self.site.purge(batch=50)
        self.books.is_purged = True
        assert self.site.purged()


WEIGHTS = {"top_up": 3, "refund": 1, "admit": 2, "finish": 5, "record": 5, "repeat": 1, "correct": 12, "undo": 2}
WEIGHTS |= {"forward": 4, "post": 3, "settle": 1, "close": 1, "purge": 1, "void": 1, "grant": 3, "end_credit": 2}
WEIGHTS |= {"overspend": 4, "recover": 3, "chargeback": 2, "win_dispute": 2, "limit": 2}


@pytest.fixture(scope="module")
def site(api, tmp_path_factory):
    """A retention policy on a simulated clock."""
    with simulated(api.pipeline, tmp_path_factory.mktemp("archive")) as site:
        yield site


# A timeout would also fail the next case: the deliveries that it leaves leased block the purge in the shared databases.
@pytest.mark.scenario
@pytest.mark.timeout(600)
@pytest.mark.parametrize("collect_debt", [False, True])
@pytest.mark.parametrize("seed", range(int(os.environ.get("OCEANWAY_MODEL_SEEDS", "1"))))
def test_random_operations(api, client, books, site, seed, collect_debt, request):
    """Funds are scarce, so corrections often open debt. OCEANWAY_MODEL_SEEDS sets the number of sequences."""
    request.addfinalizer(api.pipeline.start_works)
    api.pipeline.start_works(collect_debt=collect_debt)
    books.collect_debt = collect_debt
    rng = random.Random(seed := varied(seed))
    machine = Machine(api, client, books, site, rng)
    steps = rng.choices(list(WEIGHTS), list(WEIGHTS.values()), k=80)
    for step in ["top_up", "grant", "limit", *steps[:50], "purge", "purge_runs", *steps[50:], "settle"]:
        print(f"seed {seed}: {step}")  # noqa: T201
        getattr(machine, step)()
        books.check(api, client)
