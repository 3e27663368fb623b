"""Calls that share the run of a spending window: bills, corrections, limits, the proof and the purge."""

import gzip
import json
import random
import secrets
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from hashlib import sha256
from unittest.mock import patch

import pytest

from oceanway.api.forwarder import Forwarder
from oceanway.client import Conflict, InsufficientFunds, InvalidRequest, UsageRecord
from oceanway.contracts.errors import Stale
from oceanway.installation.layout import Database
from oceanway.installation.settings import Settings
from oceanway.upkeep import store_retention
from oceanway.upkeep.retention import RunPurge
from oceanway.upkeep.windows import check_windows

pytestmark = pytest.mark.req("REF-59", "REF-37")
PRICES = {"images": Decimal("0.01"), "seconds": Decimal("0.000000000000000007"), "unused": Decimal(1)}


@pytest.fixture(autouse=True)
def _media(api, client):
    client.publish_prices("media", PRICES)
    yield
    api.settle()
    assert api.prove().is_complete, api.prove()
    assert rows(api, "select * from billing.audit_balance") == []


def rows(api, query, *arguments):
    """The result of a query in billing's database."""
    with api.pipeline.connect(Database.BILLING) as connection:
        return connection.execute(query, arguments).fetchall()


def ledger(api, tenant):
    """The amount and charge key of the tenant's charges, in order."""
    query = """select e.amount, split_part(d.charge_dimension_key, '.', -1) from billing.ledger_entry as e
    join billing.dimension_state as d using (settlement_dimension_id)
    where e.kind = 'settle' and e.billing_account_id = %s order by e.amount"""
    return rows(api, query, f"ow.api/{tenant}|acme")


def record(name, images=1, **fields):
    """A record for the price book `media`."""
    return UsageRecord(id=name, **{"account": "acme", "price_book": "media", "usage": {"images": images}} | fields)


def balances(client):
    """Available, reserved, charged and debt, as text."""
    account = client.account("acme").model_dump(mode="json")
    return account["available"], account["reserved"], account["charged"], account["debt"]


def test_calls_are_billed_at_once_and_posted_as_one_run(api, client, tenant):
    """Posting changes no balance, bill or statement. The ledger gets one charge."""
    client.admit("acme", "media", reserve="0.2", run_id="open")
    with client.meter("acme", "media", reserve="0.5", run_id="a") as call:
        assert call.report({"images": 3}).total == Decimal("0.03")
    client.record([record("b", 4), record("c", price_book="mini", usage={"output_tokens": 1000})])

    def seen():
        return balances(client), client.statement("acme"), [client.bill(name, wait_seconds=0) for name in "abc"]

    before = seen()
    assert before[0] == ("0.7294", "0.2", "0.0706", "0")
    assert (before[1].runs, before[1].pending_runs, before[1].total) == (4, 1, Decimal("0.0706"))
    assert len({run.window for run in before[2]}) == 1
    api.forwarder.step(1000)
    assert (seen(), ledger(api, tenant), api.prove().pending_windows) == (before, [], 1)
    api.settle()
    assert seen() == before
    assert ledger(api, tenant) == [(Decimal("0.0706"), "amount")]


@pytest.mark.scenario
def test_calls_and_whole_runs_cannot_spend_the_same_funds(api, client):
    """The last cent can be admitted. A cost above the hold is charged, and its window is posted despite that."""
    client.admit("acme", "media", reserve="0.99", run_id="a")
    with pytest.raises(InsufficientFunds):
        client.admit("acme", "media", reserve="0.02", own_run=True)
    client.close_run(client.admit("acme", "media", reserve="0.01", own_run=True).id, {"images": 1})
    with pytest.raises(InsufficientFunds):
        client.admit("acme", "media", reserve="1e-27")
    client.close_run("a", {"images": 150})
    api.settle()
    assert balances(client) == ("-0.51", "0", "1.51", "0")


@pytest.mark.slow
@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("is_posted", [False, True])
def test_debt_belongs_to_the_corrected_call(api, client, is_posted):
    """Another call of the window is refunded in full meanwhile, and a third stays settled."""
    client.record([record(name, 10) for name in "abc"])
    if is_posted:
        api.settle()
    assert client.correct("a", {"images": 510}).state == "pending"
    assert client.correct("b", {"images": 4}).state == ("pending" if is_posted else "settled")
    assert (client.run("c").state, client.statement("acme").pending_runs) == ("settled", 1 + is_posted)
    api.settle()
    assert [(case.run, case.amount) for case in client.cases()] == [("a", 5)]
    (line,) = client.bill("a", wait_seconds=0).lines
    assert (line.quantity, line.amount, line.debt) == (510, Decimal("0.1"), 5)
    assert balances(client) == ("0.76", "0", "0.24", "5")
    with pytest.raises(InsufficientFunds):
        client.admit("acme", "media", reserve="0.01")
    client.correct("a", {"images": 7})
    api.settle()
    assert (balances(client), client.cases(), client.statement("acme").runs) == (("0.79", "0", "0.21", "0"), [], 3)


def test_a_failed_call_with_usage_is_left_to_the_metering_policy(api, client):
    """Its hold becomes the reservation of its own run, which is released by default."""
    client.admit("acme", "media", reserve="0.5", run_id="a")
    assert client.close_run("a", {"images": 5}, outcome="failed").state == "pending"
    assert balances(client) == ("0.5", "0.5", "0", "0")
    api.settle()
    assert (client.bill("a", wait_seconds=0).total, balances(client)) == (0, ("1", "0", "0", "0"))


@pytest.mark.slow
def test_a_window_closes_at_each_limit(api, client, tenant):
    """Count, amount, month and the digits of a quantity, fewer with many price books. A young window stays open."""
    client.top_up("acme", 10**5, reference="more")
    patient = Forwarder(api.pools, lease=timedelta(0))

    def windows(*records):
        assert {one.status for one in client.record(records)} == {"accepted"}
        count = len({run.window for run in client.runs([one.id for one in records])})
        assert patient.poster.step(1000) == (count - 1 if records[0].occurred_at is None else 0)
        api.forwarder.poster.step(1000)
        return count

    assert windows(record("a", 600_000), record("b", 400_000)) == 1
    assert windows(record("c", 600_000), record("d", 400_001)) == 2
    assert windows(*(record(at, occurred_at=at) for at in ("2026-01-31T23:59:59Z", "2026-02-01T00:00:00Z"))) == 2
    assert windows(*(record(name, usage={"seconds": 6 * 10**17}) for name in "ef")) == 2
    for version in range(9):
        client.publish_prices("many", {"images": "1e-15"}, version=str(version))
    for images, count in ((1, 1), (2 * 10**12, 2)):
        terms = {"price_book": "many", "usage": {"images": images}}
        assert windows(*(record(f"v{images}-{one}", price_book_version=str(one), **terms) for one in range(9))) == count
    client.record([record("g")])
    filled = "update api.spending_window set calls = calls + %s where run_id = %s"
    first = client.run("g").window
    api.sql(filled, 9_998, first)
    client.record([record("h"), record("i")])
    api.sql(filled, -9_998, first)
    assert [client.run(name).window == first for name in "hi"] == [True, False]
    assert first.startswith(f"ow.api/{tenant}|window/")


@pytest.mark.scenario
def test_concurrent_calls_corrections_and_posting_keep_every_total(api, client, tenant):
    """Each caller repeats every request. Two forwarders without leases close windows under them."""
    seed = secrets.randbits(32)
    client.top_up("acme", 999, reference="more")

    def caller(number):
        rng, name = random.Random(f"{seed}/{number}"), f"r{number}"
        usages = [{"images": rng.randrange(9), "seconds": rng.randrange(3)} for _ in range(rng.choice((1, 1, 2, 3)))]
        for _ in range(2):
            client.admit("acme", "media", reserve="0.05", run_id=name)
            client.close_run(name, usages[0])
        for usage in usages[1:]:
            client.correct(name, usage)
        return name, sum(PRICES[unit] * quantity for unit, quantity in usages[-1].items())

    with ThreadPoolExecutor(6) as threads, ThreadPoolExecutor(2) as forwarders:
        futures = [threads.submit(caller, number) for number in range(24)]
        for future in futures[::6]:
            future.result()
            list(forwarders.map(api.forwarder.poster.step, (9, 9)))
            found = api.prove()
            assert (found.wrong_calls, found.wrong_windows, found.wrong_accounts) == (0, 0, 0)
        expected = dict(future.result() for future in futures)
    api.settle()
    total = sum(expected.values())
    assert {run.id: run.total for run in client.runs(list(expected)) if run.state == "settled"} == expected, (
        f"seed {seed}"
    )
    assert (client.account("acme").available, client.statement("acme").total) == (1000 - total, total)
    assert sum(amount for amount, _ in ledger(api, tenant)) == total


@pytest.mark.scenario(cases=3)
@pytest.mark.parametrize(
    ("damage", "found"),
    [
        ("update api.call set amount = amount + 1e-27 where call_id = {call}", "wrong_calls"),
        ("""update api.call set reports = '[{{"images": "3"}}]' where call_id = {call}""", "wrong_calls"),
        ("delete from api.record where record_id = {call}", "wrong_calls"),
        ("delete from api.call where call_id = {call}", "wrong_windows"),
        ("update api.call set call_id = 'other' where call_id = {call}", "wrong_windows"),
        ("update api.run set reports = '[{{}}]' where run_id = {window}", "wrong_windows"),
        (
            "delete from billing.ledger_entry where kind = 'settle' and billing_reservation_id = {window}",
            "pending_windows",
        ),
        ("update billing.account set held = held + 1, available = available - 1", "wrong_accounts"),
    ],
)
def test_the_proof_finds_damage(api, client, tenant, damage, found):
    """A renamed call keeps the sums, but not the digest."""
    client.record([record("a", 2), record("b")])
    api.settle()
    with api.pipeline.connect(Database.BILLING) as connection, connection.transaction(force_rollback=True):
        connection.execute("set local session_replication_role = replica")
        connection.execute(damage.format(call=f"'ow.api/{tenant}|a'", window=f"'{client.run('a').window}'"))
        check = check_windows(connection)
    assert getattr(check, found) > 0
    assert not check.is_complete


@pytest.fixture
def purge(api, tmp_path):
    """Give a function that runs one pass of a retention policy."""
    dsns = {name: one.dsn for name, one in api.pipeline.databases.items()}
    policy = {"keep_days": 30, "archive_to": str(tmp_path)}
    step = RunPurge(Settings.model_validate({"databases": dsns, "retention": policy})).step
    return lambda: sum(iter(lambda: step(10), 0))


def age_windows(api, tenant):
    """Make the tenant's posted windows older than the policy."""
    api.sql("update api.spending_window set posted_at = posted_at - interval '1000 days' where tenant = %s", tenant)


def test_calls_are_purged_only_with_an_exact_archive_and_without_a_hold(api, client, tenant, purge, tmp_path):
    """A legal hold or a correction after the export keeps the rows. The file then has each purged call."""
    client.record([record(name, 2) for name in "ab"])
    api.settle()
    age_windows(api, tenant)
    calls = "select call_id from api.call where account = %s order by 1", f"ow.api/{tenant}|acme"
    stored = rows(api, *calls)
    assert len(stored) == 2
    with patch.object(store_retention, "has_legal_hold", return_value=True):
        purge()
    with api.pipeline.connect(Database.BILLING) as billing:
        window, lines = store_retention.export_window(billing, 1)
    client.correct("a", {"images": 1})
    api.settle()
    with pytest.raises(Stale, match="differs from its archive"), api.pipeline.connect(Database.BILLING) as billing:
        store_retention.purge_window(billing, window, sha256(lines).digest())
    assert rows(api, *calls) == stored
    age_windows(api, tenant)
    purge()
    assert rows(api, *calls) == []
    [(digest,)] = rows(api, "select archive_digest from api.spending_window where window_id = %s", window)
    [file] = tmp_path.rglob(f"{digest.hex()}.jsonl.gz")
    archived = [json.loads(line)["row"] for line in gzip.decompress(file.read_bytes()).splitlines()]
    assert [(one["call_id"], one["share"]) for one in archived] == [
        (stored[0][0], {"images": "1"}),
        (stored[1][0], {"images": "2"}),
    ]


@pytest.mark.scenario
def test_statements_and_ids_survive_the_purge(api, client, tenant, purge):
    """Only a settled window is purged. A call with its own run stays readable, but none can be corrected."""
    times = {"a": "2026-01-05T08:00:00Z", "b": "2026-01-05T20:00:00Z", "c": "2026-01-06T00:00:00Z"}
    records = [record(name, 2, occurred_at=at) for name, at in times.items()]
    client.record(records)
    client.close_run(client.admit("acme", "media", reserve="0.1", run_id="d").id, {"images": 1})
    api.settle()
    client.correct("d", {"images": 500})  # its debt gives it a run
    api.settle()
    client.correct("d", {"images": 5})
    api.settle()
    client.correct("a", {"images": 1})
    api.forwarder.poster.step(1000)
    age_windows(api, tenant)
    purge()
    assert client.run("a").state == "pending"
    api.settle()

    def statements():
        return [client.statement("acme", start) for start in (None, date(2026, 1, 6), date(2026, 1, 7))]

    before = statements()
    age_windows(api, tenant)
    purge()
    assert rows(api, "select call_id from api.call where account = %s", f"ow.api/{tenant}|acme") == [
        (f"ow.api/{tenant}|d",)
    ]
    assert statements() == before
    assert [one.total * 100 for one in before] == [10, 7, 5]
    assert [(one.status, one.amount) for one in client.record(records)] == [("duplicate", Decimal("0.02"))] * 3
    assert client.bill("d", wait_seconds=0).total == Decimal("0.05")
    for name in "ad":
        with pytest.raises(Conflict, match="purged"):
            client.correct(name, {"images": 9})
    with pytest.raises(InvalidRequest, match="end: must be midnight UTC"):
        client.statement("acme", end=datetime(2026, 1, 5, 12, tzinfo=UTC))
