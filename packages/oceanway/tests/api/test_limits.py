"""Spending limits by tag and calendar period. One image costs 1 USD."""

import asyncio
import json
import random
import secrets
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import partial

import pytest

from oceanway.api import runs
from oceanway.api.store import Session, call
from oceanway.cli.main import run as oceanway
from oceanway.client import AsyncClient, Client, InsufficientFunds, InvalidRequest, LimitExceeded, NotFound, UsageRecord
from oceanway.installation.layout import Database
from oceanway.wire import Admission
from tests.kit.eventually import eventually

K1 = {"key": "k1"}
WAITING = "select count(*) from pg_locks where not granted and pg_backend_pid() = any (pg_blocking_pids(pid))"

pytestmark = pytest.mark.req("REF-59")
both_kinds = pytest.mark.parametrize("own_run", [False, True])


@pytest.fixture(autouse=True)
def _images(client):
    client.top_up("acme", 999, reference="more")
    client.publish_prices("images", {"images": "1"})


def admit(client, reserve, tags=K1, **options):
    """The ID of a new call."""
    return client.admit("acme", "images", reserve=reserve, tags=tags, **options).id


def use(client):
    """What the only limit has spent and holds."""
    [one] = client.limits("acme")
    return one.spent, one.held


def record(name, images, at=None):
    """Past usage of the key k1."""
    return UsageRecord(id=name, account="acme", price_book="images", usage={"images": images}, tags=K1, occurred_at=at)


@both_kinds
def test_a_limit_counts_earlier_spending_and_holds(api, client, http, own_run):
    """A refusal holds nothing and leaves the ID free. A repeated admission neither counts twice nor is refused."""
    new = partial(admit, client, own_run=own_run)
    client.close_run(new(9), {"images": 3})
    held = new(4)
    found = client.set_limit("acme", 10, tag="key", value="k1")
    assert (found.calls, found.spent, found.held, found.remaining) == (2, 3, 4, 3)
    with pytest.raises(LimitExceeded, match=r"^tags.key: the limit of 10 USD a month for k1 has 3 left until .*3.01$"):
        new("3.01", run_id="next")
    assert client.account("acme").reserved == 4
    assert new(3, run_id="next") == new(3, run_id="next")
    assert use(client) == (3, 7)
    body = {"id": "raw", "account": "acme", "price_book": "images", "reserve": "1e-9", "tags": K1, "own_run": own_run}
    answer = http.post("/v1/runs", json=body)
    assert (answer.status_code, answer.json()["type"]) == (402, "urn:oceanway:problem:spending-limit-exceeded")
    new(50, {"key": "k2"}), new(50, None)
    client.publish_prices("free", {"images": 0})
    client.admit("acme", "free", reserve=1, tags=K1, own_run=own_run)
    with pytest.raises(InsufficientFunds) as poor:
        new(5_000, None)
    assert type(poor.value) is InsufficientFunds
    client.close_run(held, outcome="failed")
    api.settle()
    assert use(client) == (3, 3)
    client.remove_limit("acme", tag="key", value="k1")
    new(50)


@pytest.mark.scenario(cases=1)
@both_kinds
def test_usage_counts_from_its_report(api, client, own_run):
    """Above the hold, before the close, after an expiry, and through corrections and debt."""
    client.set_limit("acme", 10, tag="key", value="k1")
    name = admit(client, 2, own_run=own_run)
    for images, held in ((1, 2), (12, 12), (8, 8)):
        client.report(name, {"images": images}, interim=True)
        assert use(client) == (0, held)
    silent = admit(client, 2, own_run=own_run)
    with pytest.raises(LimitExceeded):
        admit(client, 1)
    api.sql("update api.call set expires_at = now() where call_id ~ %s", f"{name}|{silent}")
    api.sql("update api.run set expires_at = now(), forward_at = now() where run_id ~ %s", f"{name}|{silent}")
    api.forwarder.step(1000)
    assert sum(use(client)) == (10 if own_run else 8)  # a whole run's hold is released by the pipeline
    api.settle()
    assert use(client) == (8, 0)
    for images in (11, 2_000, 4):
        client.correct(name, {"images": images})
        assert use(client) == (images, 0)
        api.settle()
        assert use(client) == (images, 0)
    client.refund("acme", 5, reference="back")
    assert use(client) == (4, 0)


def test_a_failed_call_with_usage_holds_until_metering_has_decided(api, client):
    """Its hold moves to a run of its own."""
    client.set_limit("acme", 10, tag="key", value="k1")
    client.close_run(admit(client, 6), {"images": 2}, outcome="failed")
    assert use(client) == (0, 6)
    api.forwarder.step(1000)
    assert use(client) == (0, 6)
    api.settle()
    assert (use(client), client.limits("acme")[0].calls) == ((0, 0), 1)


def test_records_count_in_their_period_and_survive_a_purge(api, client, tenant):
    """They are never refused. An undone import no longer counts."""
    start = client.set_limit("acme", 10, tag="key", value="k1", time_zone="Asia/Kathmandu").start
    client.record([record("before", 100, start - timedelta(microseconds=1)), record("first", 7, start)])
    client.record([record("own", 5)], own_run=True)
    begun = client.begin_import("file", digest="file")
    client.record([record("a", 1), record("b", 2)], import_id=begun.id, combine=True)
    assert use(client) == (15, 0)
    with api.pools[Database.BILLING].connection() as billing:
        call(billing, "import_undo_v1", tenant, begun.id, 10)
    api.settle()
    with api.pipeline.connect(Database.BILLING) as billing:
        purge = "select api.window_purge_v1(e.window_id, sha256(e.lines)) from api.window_export_v1('0') as e"
        while billing.execute(purge).fetchall():
            pass
    assert (client.runs(["first"]), use(client)) == ([], (12, 0))
    again = client.set_limit("acme", 13, tag="key", value="k1")
    assert (again.start, again.spent, again.remaining) == (start, 12, 1)


def test_a_new_period_starts_empty(api, client, tenant):
    """A call that was admitted in the last one counts there, even when it is closed."""
    client.set_limit("acme", 10, tag="key", value="k1", period="day")
    old, account = admit(client, 10), f"ow.api/{tenant}|acme"
    api.sql("update api.call set occurred_at = occurred_at - interval '3 days' where account = %s", account)
    api.sql("update api.limit_total set first_day = first_day - 3")
    admit(client, 10)
    client.close_run(old, {"images": 7})
    assert use(client) == (0, 10)
    with api.pipeline.connect(Database.BILLING) as billing:
        totals = "select count(*) from api.limit_total join api.spending_limit using (limit_id) where account = %s"
        assert billing.execute(totals, [account]).fetchone() == (1,)


def test_periods_follow_the_calendar_of_their_time_zone(api):
    """Across summer time, a name that is also an abbreviation, and a midnight that occurs twice."""
    cases = [
        ("day", "CET", "2026-03-29T21:59:59Z", "2026-03-28T23:00Z", "2026-03-29T22:00Z"),
        ("day", "America/Havana", "2026-11-01T04:30Z", "2026-11-01T04:00Z", "2026-11-02T05:00Z"),
        ("week", "UTC", "2027-01-03T23:59:59Z", "2026-12-28T00:00Z", "2027-01-04T00:00Z"),
        ("month", "Europe/Berlin", "2026-09-30T22:00Z", "2026-09-30T22:00Z", "2026-10-31T23:00Z"),
        ("year", "America/New_York", "2027-01-01T04:59Z", "2026-01-01T05:00Z", "2027-01-01T05:00Z"),
    ]
    query = "select start_at, end_at from api.limit_period((0, '', '', '', %s, %s, 0)::api.spending_limit, %s)"
    with api.pipeline.connect(Database.BILLING) as billing:
        for period, zone, at, *bounds in cases:
            assert billing.execute(query, [period, zone, at]).fetchone() == tuple(map(datetime.fromisoformat, bounds))


def test_every_limit_of_a_call_applies_and_a_value_overrides_the_default(client):
    """The refusal names the limit that lasts longest."""
    client.set_limit("acme", 5, tag="key")
    client.set_limit("acme", 20, tag="key", value="big")
    client.set_limit("acme", 12, tag="team", value="t", period="year")
    admit(client, 5), admit(client, 8, {"key": "big", "team": "t"}), admit(client, 4, {"key": "k2", "team": "t"})
    for tags, cause in ((K1, "5 USD a month for k1"), ({"key": "big", "team": "t"}, "12 USD a year for t")):
        with pytest.raises(LimitExceeded, match=cause):
            admit(client, 1, tags)
    assert [(one.value, one.is_default, one.calls, one.remaining) for one in client.limits("acme")] == [
        (None, True, 3, 5),
        ("big", False, 1, 12),
        ("k1", True, 1, 0),
        ("k2", True, 1, 1),
        ("t", False, 2, 0),
    ]
    client.remove_limit("acme", tag="key", value="big")
    with pytest.raises(LimitExceeded, match="5 USD a month for big"):
        admit(client, 1, {"key": "big"})
    client.create_account("other")
    client.top_up("other", 9, reference="other")
    client.admit("other", "images", reserve=9, tags=K1)


def test_mistakes_are_refused(client):
    """A misspelt tag must not look like a limit, nor a misspelt removal like a lifted one."""
    admit(client, 1)
    client.close_period("2025-01", time_zone="Europe/Berlin")
    with pytest.raises(InvalidRequest, match=r"latest calls has kye.*They have key"):
        client.set_limit("acme", 5, tag="kye")
    for field, value in {"tag": "a b", "value": "", "period": "hour", "time_zone": "Mars", "amount": -1}.items():
        with pytest.raises(InvalidRequest, match=f"^{field}"):
            client.set_limit("acme", **{"amount": 5, "tag": "key", field: value})
    for missing in (partial(client.set_limit, "acne", 5), partial(client.remove_limit, "acme")):
        with pytest.raises(NotFound):
            missing(tag="key")
    assert client.limits("acme") == []
    assert client.set_limit("acme", 0, tag="team", new_tag=True).time_zone == "Europe/Berlin"
    with pytest.raises(LimitExceeded):
        admit(client, "1e-18", {"team": "t"})


@both_kinds
def test_a_limit_waits_for_an_admission_in_flight(api, client, tenant, own_run):
    """And so does a second admission."""
    new = Admission(id="first", account="acme", price_book="images", reserve=6, tags=K1, own_run=own_run)
    steps = {"first": partial(client.set_limit, "acme", 15, tag="key"), "second": partial(admit, client, 4)}
    with ThreadPoolExecutor(1) as pool:
        results = []
        for name, step in steps.items():
            with api.pools[Database.BILLING].connection() as billing, billing.transaction():
                runs.admit(Session(billing, tenant), new.model_copy(update={"id": name}))
                results.append(pool.submit(step))
                eventually(lambda held=billing: held.execute(WAITING).fetchone()[0])
            results[-1].exception()
    assert (results[0].result().calls, type(results[1].exception())) == (1, LimitExceeded)


@pytest.mark.scenario
def test_concurrent_callers_never_pass_a_limit(api, client, tenant):
    """Each call costs its hold, so a refusal is right only if the final sums do not cover it either."""
    seed = secrets.randbits(32)
    print(f"seed {seed}")  # noqa: T201
    limits = {("key", "a"): Decimal("3.3"), ("key", "b"): Decimal("4.7"), ("key", "c"): Decimal("4.7")}
    limits["team", "t"] = Decimal("5.1")
    client.set_limit("acme", "4.7", tag="key")
    recount = [
        partial(client.set_limit, "acme", limits[tag, value], tag=tag, value=value, new_tag=True)
        for tag, value in (("key", "a"), ("team", "t"))
    ]
    for one in recount:
        one()

    def caller(number):
        rng, calls = random.Random(seed + number), []
        with Client(api.url, api.key(tenant), retry_seconds=0) as own:
            for _ in range(15):
                cost = Decimal(rng.randrange(1, 10**9 // 2)) / 10**9
                tags, name = {"key": rng.choice("abc"), "team": rng.choice("tu")}, None
                with suppress(LimitExceeded):
                    name = admit(own, cost, tags, own_run=rng.random() < 0.2)
                    if rng.random() < 0.7:
                        own.close_run(name, {"images": cost})
                calls.append((name, cost, tags))
                if number == 0:
                    rng.choice(recount)()
        return calls

    with ThreadPoolExecutor(8) as pool:
        calls = [one for some in pool.map(caller, range(8)) for one in some]
    sums = Counter()
    for name, cost, tags in calls:
        sums.update(dict.fromkeys(tags.items(), cost if name else 0))
    assert all(sums[tag] <= amount for tag, amount in limits.items())
    refused = [(cost, tags) for name, cost, tags in calls if name is None]
    assert 0 < len(refused) < len(calls)
    for cost, tags in refused:
        assert any(sums[tag] + cost > limits[tag] for tag in tags.items() if tag in limits)
    found = {(one.tag, one.value): one.spent + one.held for one in client.limits("acme") if one.value}
    assert found == {tag: sums[tag] for tag in limits}


async def test_the_command_and_the_async_client(api, tenant, monkeypatch, capsys):
    """The command says when a limit matches no call."""
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", api.key(tenant))

    async def command(*arguments):
        return await asyncio.to_thread(oceanway, ["limit", *arguments]), *capsys.readouterr()

    code, _, note = await command("set", "acme", "2", "--tag", "key=k=1", "--period", "day")
    assert (code, "No call of this day has key=k=1" in note) == (0, True)
    async with AsyncClient() as service:
        await service.set_limit("acme", 9, tag="key")
        with pytest.raises(LimitExceeded):
            async with service.meter("acme", "images", reserve=3, tags={"key": "k=1"}):
                pytest.fail("the block must not run")
        assert (await service.remove_limit("acme", tag="key")).amount == 9
        [found] = await service.limits("acme")
    assert found.start <= datetime.now(UTC) < found.end
    assert json.loads((await command("list", "acme", "--json"))[1]) == {"limits": [found.model_dump(mode="json")]}
    removal = "remove", "acme", "--tag", "key=k=1", "--period", "day"
    assert [(await command(*removal))[0] == 0 for _ in range(2)] == [True, False]
