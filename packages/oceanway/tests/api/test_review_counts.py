"""Every total has a reviewed call once, and shows it as not settled until it is decided. One image costs 1 USD."""

import json

import pytest

from oceanway.client import UsageRecord
from oceanway.installation.layout import Database

pytestmark = pytest.mark.req("REF-59")
both_kinds = pytest.mark.parametrize("own_run", [False, True])
PURGE = "select api.window_purge_v1(e.window_id, sha256(e.lines)) from api.window_export_v1('0') as e"


@pytest.fixture
def expire(client, http):
    """End a tagged call without a bill: in review if it has a cause. The account has a limit on that tag."""
    client.top_up("acme", 99, reference="more")
    client.publish_prices("images", {"images": "1"})
    client.set_limit("acme", 50, tag="key", value="k1", period="year")

    def expire(name, cause="unpriced", **options):
        client.admit("acme", "images", reserve=2, run_id=name, tags={"key": "k1"}, **options)
        if cause:
            review = {"cause": cause, "detail": "why", "usage": {"images": 3}}
            http.post(f"/v1/runs/{name}/review", json=review).raise_for_status()
        else:
            client.close_run(name, outcome="expired")

    return expire


def counted(client):
    """The calls, the pending ones and their cost, on which totals, statement and limit must agree."""
    [total], statement, [limit] = client.totals("key", "acme"), client.statement("acme"), client.limits("acme")
    found = total.runs, total.pending_runs, total.total
    assert (statement.runs, statement.pending_runs, statement.total) == found
    assert (limit.calls, limit.spent) == (total.runs, total.total)
    return found


def recounted(client):
    """The same, also after the limit has counted its period again."""
    found = counted(client)
    client.set_limit("acme", 50, tag="key", value="k1", period="year")
    assert counted(client) == found
    return found


def purge(api):
    """Post every window, and replace its calls by totals."""
    api.settle()
    with api.pipeline.connect(Database.BILLING) as billing:
        while billing.execute(PURGE).fetchall():
            pass


def log_row(name):
    """A record for an expired call."""
    return UsageRecord(id=name, account="acme", price_book="images", usage={"images": 3})


@pytest.mark.scenario
@both_kinds
@pytest.mark.parametrize(("option", "cost"), [("--bill", 3), ("--waive", 0)])
def test_a_decided_call_counts_once(api, client, expire, oceanway, own_run, option, cost):
    """Also in the commands, and after a purge. A preview changes no count."""
    expire("a", own_run=own_run)
    assert oceanway("review", "a", option, "--dry-run")[0] == 0
    api.settle()
    assert recounted(client) == (1, 1, 0)
    assert oceanway("review", "a", option)[0] == 0
    assert recounted(client) == (1, 0, cost)
    assert [one["runs"] for one in json.loads(oceanway("runs", "--by=key", "--json")[1])["totals"]] == [1]
    purge(api)
    assert recounted(client) == (1, 0, cost)
    assert api.prove().is_complete


def test_an_unanswered_call_is_not_pending(client, expire):
    """It needs no decision, so it must not keep a statement open."""
    expire("a", "unanswered")
    assert counted(client) == (1, 0, 0)


@both_kinds
def test_a_log_bills_expired_calls_without_changing_their_number(api, client, expire, own_run):
    """Even if it combines records, is sent twice, or has a record that the balance refuses."""
    for name in "abc":
        expire(name, None, own_run=own_run)
    api.settle()
    costly = log_row("c").model_copy(update={"usage": {"images": 999}})
    for first in ("accepted", "duplicate"):
        found = client.record([log_row("a"), log_row("b"), costly], bill_expired=True, combine=True)
        assert [one.status == "accepted" for one in found] == [first == "accepted"] * 2 + [False]
        assert recounted(client) == (3, 0, 6)


def test_a_late_count_keeps_the_number(client, expire):
    """It decides the call as a review does."""
    expire("a", None)
    client.close_run("a", {"images": 3})
    assert recounted(client) == (1, 0, 3)


def test_an_undone_bill_leaves_the_call_pending_again(api, client, tenant, expire):
    """The undone run stays beside it with no cost, as that of any import does."""
    expire("a")
    log = client.begin_import("log", digest="log").id
    client.record([log_row("a")], bill_expired=True, import_id=log)
    assert recounted(client) == (1, 0, 3)
    api.sql("select api.import_undo_v1(%s, %s, 10)", tenant, log)
    assert recounted(client) == (2, 1, 0)
