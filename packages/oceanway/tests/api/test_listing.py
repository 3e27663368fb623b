"""Tags, lists of runs and totals by tag."""

import json
from datetime import UTC, date, datetime
from decimal import Decimal

import pytest

from oceanway.api import listing
from oceanway.api.runs import fingerprint
from oceanway.cli.main import run as oceanway
from oceanway.client import AsyncClient, Client, Conflict, InvalidRequest, NotFound, UsageRecord
from oceanway.installation.layout import Database

SEARCH, CHAT = {"project": "search", "user": "a=b&ü"}, {"project": "chat"}


def _call(client, run_id, images, tags, **options):
    with client.meter("acme", "images", reserve="0.1", run_id=run_id, tags=tags, **options) as call:
        call.report({"images": images})


def _totals(client, *arguments, **options):
    found = client.totals(*arguments, **options)
    return [(one.value, one.currency, one.runs, one.pending_runs, str(one.total)) for one in found]


def _ids(client, *arguments, **options):
    found, after = [], None
    while True:
        page = client.list_runs(*arguments, after=after, limit=2, **options)
        found += [run.id for run in page.runs]
        if (after := page.next) is None:
            return found


@pytest.mark.scenario
def test_totals_and_lists_follow_corrections_of_every_kind_of_run(api, client, monkeypatch):
    """Calls, own runs and records count once each, per currency, and only for their tenant."""
    monkeypatch.setattr(listing, "TOTALS_MAX", 2)
    client.publish_prices("images", {"images": "0.01"})
    client.create_account("euro", "EUR")
    client.top_up("euro", 1, reference="euro")
    client.publish_prices("bilder", {"images": "0.02"}, currency="EUR")
    past = {"account": "euro", "price_book": "bilder", "occurred_at": datetime(2024, 1, 5, tzinfo=UTC), "tags": CHAT}
    client.record([UsageRecord(id=f"past-{name}", usage={"images": 1}, **past) for name in "abc"])
    for run_id, images, tags in (("up", 1, SEARCH), ("down", 4, SEARCH), ("debt", 2, CHAT), ("plain", 8, None)):
        _call(client, run_id, images, tags)
    _call(client, "own", 5, SEARCH, own_run=True)
    client.admit("acme", "images", reserve="0.1", run_id="open", tags=CHAT)
    api.settle()
    for run_id, images in (("up", 3), ("down", 2), ("own", 6), ("debt", 500)):
        client.correct(run_id, {"images": images})
    assert _ids(client, state="pending") == ["own", "debt", "down"]
    assert _ids(client, "acme", state="settled") == ["plain", "up"]
    assert [one.pending_runs for one in client.totals("project", "acme")] == [0, 2, 2]
    api.settle()
    assert _totals(client, "project") == [
        (None, "USD", 1, 0, "0.08"),
        ("chat", "EUR", 3, 0, "0.06"),
        ("chat", "USD", 2, 1, "5"),
        ("search", "USD", 3, 0, "0.11"),
    ]
    assert client.statement("acme").total == Decimal("5.19")
    assert _totals(client, "user", tags={"project": "search"}) == [("a=b&ü", "USD", 3, 0, "0.11")]
    assert _totals(client, "project", None, date(2024, 1, 5), date(2024, 1, 6)) == [("chat", "EUR", 3, 0, "0.06")]
    assert _ids(client) == ["open", "own", "plain", "debt", "down", "up", "past-c", "past-b", "past-a"]
    assert _ids(client, tags=SEARCH) == ["own", "down", "up"]
    assert (_ids(client, state="open"), _ids(client, end=date(2024, 1, 5))) == (["open"], [])
    assert client.list_runs(tags=SEARCH).runs == [client.run(name) for name in ("own", "down", "up")]
    assert client.run("own").tags == client.run("up").tags == SEARCH
    with Client(api.url, api.key()) as other:
        assert (_ids(other), other.totals("project")) == ([], [])


def test_totals_survive_a_purge(api, client):
    """Purged calls leave the list. A bound inside a daily total is refused."""
    client.publish_prices("images", {"images": "0.01"})
    calls = {"a": (8, 1, SEARCH), "b": (20, 2, SEARCH), "c": (8, 4, CHAT), "d": (8, 8, None)}
    for name, (hour, images, tags) in calls.items():
        fields = {"usage": {"images": images}, "occurred_at": datetime(2024, 1, 5, hour, tzinfo=UTC), "tags": tags}
        client.record([UsageRecord(id=name, account="acme", price_book="images", **fields)])
    api.settle()
    api.sql("update api.spending_window set posted_at = '2024-02-01' where run_id = %s", client.run("a").window)
    with api.pipeline.connect(Database.BILLING) as billing:
        [(window, lines)] = billing.execute("select * from api.window_export_v1('1 day')")
        billing.execute("select api.window_purge_v1(%s, sha256(%s))", [window, lines])
    assert (_ids(client), client.totals("project", start=date(2024, 1, 6))) == ([], [])
    assert _totals(client, "project", "acme", date(2024, 1, 5), date(2024, 1, 6)) == [
        (None, "USD", 1, 0, "0.08"),
        ("chat", "USD", 1, 0, "0.04"),
        ("search", "USD", 2, 0, "0.03"),
    ]
    with pytest.raises(InvalidRequest, match="end: must be midnight UTC"):
        client.totals("project", end=datetime(2024, 1, 5, 12, tzinfo=UTC))


def test_tags_belong_to_an_admission(api, client, tenant):
    """A repeat must have the same ones. The fingerprint of an untagged admission is that of release 0.2.0."""
    first = client.admit("acme", "mini", reserve="0.1", run_id="a", tags=SEARCH)
    assert client.admit("acme", "mini", reserve="0.1", run_id="a", tags=dict(reversed(SEARCH.items()))) == first
    for tags in (CHAT, None):
        with pytest.raises(Conflict):
            client.admit("acme", "mini", reserve="0.1", run_id="a", tags=tags)
    client.admit("acme", "mini", reserve="0.1", run_id="b", tags={})
    with api.pipeline.connect(Database.BILLING) as connection:
        stored = connection.execute("select fingerprint from api.record where run_id = %s", [f"ow.api/{tenant}|b"])
        assert stored.fetchall() == [(fingerprint("run", "acme", "mini", None, "0.1"),)]


def test_bad_tags_and_filters_are_refused(client, http):
    """A filter that cannot match is an error rather than an empty result."""
    too_many, too_long = {f"t{n}": "x" for n in range(17)}, dict.fromkeys("abc", "ü" * 200)
    for tags in ({"a": ""}, {"a": 1}, {"a": "\0"}, {"a": "\ud800"}, {"a b": "c"}, too_many, too_long):
        with pytest.raises(InvalidRequest, match="tags"):
            client.admit("acme", "mini", reserve="0.1", tags=tags)
    for query in ("tag=a", "tag=a=1&tag=a=2", "tag=a=%00", "after=%00", "end=2026-01-01&start=2026-01-01"):
        for path in ("runs?", "totals?by=a&"):
            answer = http.get(f"/v1/{path}{query}")
            assert (answer.status_code, answer.json()["detail"].partition(":")[0]) == (422, query.partition("=")[0])
    with pytest.raises(NotFound):
        client.totals("project", "acne")
    assert client.account("acme").reserved == 0


async def test_the_command_and_the_async_client_list_and_total(api, client, tenant, monkeypatch, capsys):
    """The text output names the next page."""
    client.publish_prices("images", {"images": "0.01"})
    async with AsyncClient(api.url, key := api.key(tenant)) as service:
        for run_id in ("first", "second"):
            async with service.meter("acme", "images", reserve="0.1", run_id=run_id, tags=CHAT) as call:
                await call.report({"images": 1})
        assert [one.total for one in await service.totals("project")] == [Decimal("0.02")]
        assert await service.list_runs("acme", tags=CHAT) == client.list_runs()
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", key)

    def output(*arguments):
        assert oceanway(["runs", *arguments]) == 0
        return capsys.readouterr().out

    text = output("acme", "--tag", "project=chat", "--state", "settled", "--limit", "1")
    assert ("second" in text, "project=chat" in text, "first" in text) == (True, True, False)
    assert [run["id"] for run in json.loads(output("--after", text.split()[-1], "--json"))["runs"]] == ["first"]
    assert output("--by", "project", "--start", "2024-01-01T00:00:00+01:00", "--end", "2999-01-01").splitlines()[
        -1
    ].split() == ["chat", "USD", "2", "0", "0.02"]
    assert oceanway(["runs", "--by", "project", "--state", "open"]) == oceanway(["runs", "--tag", "project"]) == 2
