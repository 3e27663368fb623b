"""Runs, from admission to the statement, through the public client."""

import csv
import json
import re
from concurrent.futures import ThreadPoolExecutor
from datetime import date
from decimal import Decimal
from types import SimpleNamespace

import psycopg
import pytest

from oceanway.api import forwarder
from oceanway.cli import main
from oceanway.client import Client, Conflict, InsufficientFunds, InvalidRequest, UsageRecord
from oceanway.installation.layout import Database

pytestmark = pytest.mark.req("REF-37")
USAGE = {"input_tokens": 1000, "output_tokens": 100}
COST = Decimal("0.00021")


def record(name, usage=USAGE, **fields):
    """A record for the default account and price book."""
    return UsageRecord(id=name, usage=usage, **{"account": "acme", "price_book": "mini"} | fields)


@pytest.fixture(params=[False, True], ids=["window", "own_run"])
def own_run(request, client, monkeypatch):
    """Run the test with calls in windows, and again with a whole run per call."""
    for name in ("admit", "record"):
        method = getattr(client, name)

        def forced(*arguments, method=method, **options):
            return method(*arguments, **options | {"own_run": request.param})

        monkeypatch.setattr(client, name, forced)
    return request.param


BOTH = pytest.mark.usefixtures("own_run")


def test_provider_usage_is_billed_at_the_admitted_prices(api, client, own_run):
    """OpenAI's input count includes cached tokens, and Anthropic's does not. A new version affects only new runs."""
    openai = SimpleNamespace(prompt_tokens=1000, completion_tokens=10, prompt_tokens_details={"cached_tokens": 600})
    responses = {"input_tokens": 1000, "output_tokens": 10, "input_tokens_details": {"cached_tokens": 600}}
    anthropic = {"input_tokens": 300, "output_tokens": 10, "cache_read_input_tokens": 600, "service_tier": "standard"}
    client.admit("acme", "mini", reserve="0.01", run_id="old")
    prices = {"input_tokens": 3, "output_tokens": 15, "cached_input_tokens": "0.3", "cache_write_tokens": "3.75"}
    client.publish_prices("mini", prices, per=1_000_000, version="2")
    client.close_run("old", openai)
    for name, usage in {"a": openai, "b": responses, "c": anthropic | {"cache_creation_input_tokens": 100}}.items():
        with client.meter("acme", "mini", reserve="0.01", run_id=name) as call:
            assert call.report(usage).state == ("pending" if own_run else "settled")
    api.settle()
    totals = {name: str(client.bill(name, wait_seconds=0).total) for name in ("old", "a", "b", "c")}
    assert totals == {"old": "0.000156", "a": "0.00153", "b": "0.00153", "c": "0.001605"}
    assert client.account("acme").available == Decimal("0.995179")
    with pytest.raises(Conflict, match="new version"):
        client.publish_prices("mini", prices | {"images": 1}, per=1_000_000, version="2")


@pytest.mark.slow
@pytest.mark.scenario(cases=1)
def test_retries_never_undo_a_correction(api, client, own_run):
    """The first report and an earlier correction can both arrive again. An uncovered correction becomes a case."""
    run = client.admit("acme", "mini", reserve="0.01").id
    client.close_run(run, USAGE)
    api.settle()
    client.correct(run, {"input_tokens": 5}, idempotency_key="first")
    client.correct(run, {"input_tokens": 2000})
    client.correct(run, {"input_tokens": 5}, idempotency_key="first")
    assert client.report(run, USAGE).state == ("pending" if own_run else "settled")
    assert client.statement("acme").pending_runs == own_run
    with pytest.raises(Conflict, match="send a correction"):
        client.report(run, {"input_tokens": 7})
    api.settle()
    assert client.bill(run, wait_seconds=0).total == Decimal("0.0003")
    client.correct(run, {"input_tokens": 10_000_000})
    api.settle()
    assert [(case.run, case.amount) for case in client.cases()] == [(run, Decimal("1.4997"))]
    assert client.account("acme").debt == Decimal("1.4997")
    with Client(api.url, api.key("default")) as other:
        assert other.cases() == []
    client.correct(run, USAGE)
    api.settle()
    assert (client.bill(run, wait_seconds=0).total, client.cases()) == (COST, [])


@pytest.mark.slow
@pytest.mark.scenario(cases=1)
@BOTH
def test_concurrent_admissions_never_exceed_the_balance(client):
    """Of 200 admissions, exactly those that fit succeed, and a refusal leaves nothing behind."""

    def admit(number):
        try:
            return client.admit("acme", "mini", reserve="0.15", run_id=f"r{number}").id
        except InsufficientFunds:
            return None

    with ThreadPoolExecutor(20) as threads:
        admitted = set(threads.map(admit, range(200))) - {None}
    assert len(admitted) == 6
    assert {run.id for run in client.runs([f"r{number}" for number in range(200)])} == admitted
    assert admit(min(admitted)[1:]) is not None
    account = client.account("acme")
    assert (account.available, account.reserved) == (Decimal("0.1"), Decimal("0.9"))


@pytest.mark.parametrize(
    "usage",
    [
        {"prompt_tokens": 1000, "cache_read_input_tokens": 600, "cache_creation_input_tokens": 300},
        {
            "prompt_tokens": 1000,
            "prompt_tokens_details": {"cached_tokens": 600},
            "cache_read_input_tokens": 600,
            "cache_creation_input_tokens": 300,
        },
        {"input_tokens": 1000, "total_tokens": 1000, "input_token_details": {"cache_read": 600, "cache_creation": 300}},
    ],
)
def test_cache_tokens_inside_the_input_count_are_billed_once(client, usage):
    """LiteLLM and LangChain add Anthropic's cache counts to the input."""
    expected = {"input_tokens": 100, "cached_input_tokens": 600, "cache_write_tokens": 300}
    client.publish_prices("cached", dict.fromkeys(expected, 1), per=1_000_000)
    assert client.report(client.admit("acme", "cached", reserve="0.1").id, usage).usage == expected


def test_a_closed_whole_run_admits_no_second_call(api, client):
    """A retry under the same ID would call the model without reserved funds, and could not report its usage."""
    terms = {"reserve": "0.1", "run_id": "job", "own_run": True}
    with pytest.raises(ConnectionError), client.meter("acme", "mini", **terms):
        raise ConnectionError
    api.settle()
    with pytest.raises(Conflict, match="already expired"), client.meter("acme", "mini", **terms):
        pytest.fail("the model was called")


@BOTH
def test_unfinished_runs_release_their_funds(api, client, tenant):
    """A failed call, a forgotten report and an expired run cost nothing, but reported usage is billed at expiry."""
    with pytest.raises(ConnectionError), client.meter("acme", "mini", reserve="0.1", run_id="raised"):
        raise ConnectionError
    with pytest.raises(InvalidRequest, match="report"), client.meter("acme", "mini", reserve="0.1", run_id="failed"):
        pass
    for name in ("silent", "reported"):
        client.admit("acme", "mini", reserve="0.1", run_id=name)
    client.report("reported", USAGE)
    api.sql("update api.run set forward_at = now() where tenant = %s", tenant)
    api.settle()
    assert client.account("acme").reserved == Decimal("0.2")
    api.sql("update api.run set forward_at = forward_at - interval '1h', expires_at = now() where tenant = %s", tenant)
    api.sql("update api.call set expires_at = now() where account = %s", f"ow.api/{tenant}|acme")
    api.settle()
    assert [client.run(name).outcome for name in ("failed", "silent", "reported")] == ["failed", "expired", "succeeded"]
    assert client.account("acme").available == 1 - COST


@pytest.mark.scenario(cases=1)
def test_forwarding_resumes_after_a_crash_at_every_step(api, client, own_run, monkeypatch):
    """The forwarder loses its connection before each of its transactions in turn, and every run is billed once."""
    transaction = api.forwarder._transaction
    for survived in range(1, 8 if own_run else 9):
        client.record([record(f"r{survived}")])
        lives = iter(range(survived))

        def dying(database, lives=lives):
            if next(lives, None) is None:
                raise psycopg.OperationalError
            return transaction(database)

        with monkeypatch.context() as patch:
            patch.setattr(api.forwarder, "_transaction", dying)
            with pytest.raises(psycopg.OperationalError):
                api.forwarder.step(100)
        api.forwarder.step(100)
    api.settle()
    assert (client.account("acme").charged, client.account("acme").reserved) == (survived * COST, 0)


def test_a_slow_forwarder_cannot_undo_a_correction(api, client, tenant, monkeypatch):
    """A second forwarder overtakes one that has lost its lease. A correction during a lease is not dropped."""
    client.record([record("r")], own_run=True)
    admit = forwarder.core.admit_many

    def overtaken(*arguments):
        monkeypatch.undo()
        client.correct("r", USAGE | {"input_tokens": 1600})
        api.forwarder.step(100)
        client.correct("r", USAGE | {"input_tokens": 2600})
        return admit(*arguments)

    monkeypatch.setattr(forwarder.core, "admit_many", overtaken)
    api.forwarder.step(100)
    api.pipeline.settle()
    with api.pipeline.connect(Database.BILLING) as billing:
        posted = "select settled from billing.reservation where run_id = %s", [f"ow.api/{tenant}|r"]
        assert billing.execute(*posted).fetchone() == (Decimal("0.0003"),)
        api.settle()
        assert billing.execute(*posted).fetchone() == (Decimal("0.00045"),)


def test_a_bad_run_does_not_hold_up_its_batch(api, client, tenant):
    """The run shows its error, and is billed after the repair."""
    client.record([record("bad"), record("good")], own_run=True)
    api.sql("update api.run set units = '{other}' where run_id = %s", f"ow.api/{tenant}|bad")
    api.settle()
    assert (client.run("good").state, client.run("bad").error) == ("settled", "InvalidArgument")
    api.sql("update api.run set units = '{input_tokens,output_tokens}' where run_id = %s", f"ow.api/{tenant}|bad")
    api.settle()
    assert (client.run("bad").total, client.run("bad").error) == (COST, None)


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize("combine", [False, True])
@BOTH
def test_records_are_accepted_or_rejected_separately(api, client, combine):
    """Bad records leave the others alone, an ID is billed once in either mode, and a refused ID stays free."""
    client.create_account("empty")
    client.record([record("earlier")], combine=not combine)
    batch = [
        record("earlier"),
        record("new"),
        record("new"),
        record("new", {"input_tokens": 1}),
        record("poor", account="empty"),
        record("unknown", account="unknown"),
        record("unit", {"images": 1}),
        record("free", {"input_tokens": 0}),
    ]
    results = [one.problem.status if one.problem else one.status for one in client.record(batch, combine=combine)]
    assert results == ["duplicate", "accepted", "duplicate", 409, 402, 404, 422, "accepted"]
    client.top_up("empty", COST, reference="second")
    assert client.record([batch[4]], combine=combine)[0].status == "accepted"
    again = client.record([batch[4], record("more", account="empty")], combine=combine)
    assert [one.status for one in again] == ["duplicate", "rejected"]
    api.settle()
    statement = client.statement("acme")
    assert (statement.total, statement.pending_runs) == (2 * COST, 0)


@BOTH
def test_a_statement_rounds_once_and_exports_no_formula(api, client):
    """Two charges of 0.004 make a cent. The period excludes its end."""
    client.publish_prices("=1+1;@x", {"images": "0.004", "seconds": "0.004"})
    usage = {"images": 1, "seconds": 1}
    times = ("2025-12-31T23:59:59.999999Z", "2026-01-01T00:00:00Z", "2026-01-31T23:00:00-01:00")
    client.record([record(time, usage, price_book="=1+1;@x", occurred_at=time) for time in times], combine=True)
    api.settle()
    january = ("acme", date(2026, 1, 1), date(2026, 2, 1))
    statement = client.statement(*january)
    assert (statement.runs, str(statement.total), str(statement.total_rounded)) == (1, "0.008", "0.01")
    rows = csv.DictReader(client.statement_csv(*january).splitlines())
    assert [(row["type"], row["price_book"], row["quantity"], row["amount"]) for row in rows] == [
        *[("charge", "'=1+1;'@x", "1", "0.004")] * 2,
        ("charged", "", "", "0.008"),
        ("debt", "", "", "0"),
        ("total", "", "", "0.008"),
        ("total_rounded", "", "", "0.01"),
        ("pending_runs", "", "0", ""),
    ]


@pytest.mark.scenario(cases=1)
@BOTH
def test_every_statement_format_includes_debt(api, client, tenant, monkeypatch, capfd):
    """Usage of 1.515 USD is owed in full, although the balance did not cover the correction."""
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", api.key(tenant))
    client.record([record("r", {"input_tokens": 2000})])
    api.settle()
    client.correct("r", {"input_tokens": 10_100_000})
    api.settle()

    def printed(*options):
        capfd.readouterr()
        assert main.run(["statement", "acme", *options]) == 0
        return capfd.readouterr().out

    expected = {"charged": "0.0003", "debt": "1.5147", "total": "1.515", "total_rounded": "1.52"}
    assert json.loads(printed("--json")).items() >= expected.items()
    assert {(row["type"], row["amount"]) for row in csv.DictReader(printed("--csv").splitlines())} >= expected.items()
    table = printed()
    assert re.search(r"0\.0003\W+1\.5147", table)
    for name, amount in expected.items():
        assert re.search(rf"{name.replace('_', ' ')}\W+{amount} USD", table)
    assert client.run("r").total == Decimal("1.515")
