"""After an outage, unanswered calls hold nothing, and the others are decided in bulk."""

import json
import re
from datetime import UTC, datetime
from decimal import Decimal

import pytest

from oceanway.api.keys import Scope
from oceanway.cli.commands import status
from oceanway.client import AsyncClient
from oceanway.litellm import biller, settings
from oceanway.litellm.spool import ProviderCall, Spool
from packages.oceanway.tests.api.test_console_books import console  # noqa: F401 - a fixture
from seapost.console import Access
from tests.kit.html_pages import mounted, visible

pytestmark = pytest.mark.req("REF-59")

COUNT = {"input_tokens": 10**5}


@pytest.fixture
def stage(api, client, http, tenant, oceanway):
    """Put a call with a hold of 0.1 in review, on a day of 2025. None is left for the next test."""
    client.create_account("globex")
    client.top_up("globex", 1, reference="second")

    def stage(name, cause, usage=None, account="acme", day="01-10", detail="why"):
        client.admit(account, "mini", reserve="0.1", run_id=name)
        at = f"2025-{day}T00:00Z"
        api.sql("update api.call set occurred_at = %s where call_id = %s", at, f"ow.api/{tenant}|{name}")
        http.post(f"/v1/runs/{name}/review", json={"cause": cause, "detail": detail, "usage": usage}).raise_for_status()

    yield stage
    assert oceanway("review", "--waive", "--yes")[0] == 0
    assert api.prove().wrong_accounts == 0


def names(result):
    """The calls in a command's JSON."""
    return [one["id"] for one in json.loads(result[1])["reviews"]]


@pytest.mark.usefixtures("stage")
async def test_unanswered_attempts_are_listed_and_hold_nothing(api, client, tenant, oceanway, tmp_path):
    """The account and its limit cover one hold, and each retry is admitted. The attempts can still be billed."""
    client.set_limit("acme", "0.7", tag="key")
    async with AsyncClient(api.url, api.key(tenant)) as books:
        worker = biller.Biller(books, settings.read({"spool": tmp_path}))
        for name in "abc":
            call = ProviderCall(
                id=name, account="acme", price_books=["mini"], tags={"key": "k"}, occurred_at=datetime.now(UTC)
            )
            await worker.admit(call, {"output_tokens": 10**6})
            Spool(tmp_path).put(call.model_copy(update={"review": "a timeout", "is_unanswered": True}), 0)
    client.close_run("c", outcome="failed")
    assert names(oceanway("review", "--cause=unanswered", "--json")) == ["a", "b"]
    assert client.account("acme").available == 1
    assert oceanway("review", "a", "--bill", "--usage=input_tokens=100000")[0] == 0
    assert client.account("acme").available == Decimal("0.985")


def test_only_a_served_call_fails_status(api, stage, oceanway, monkeypatch):
    """Older unanswered calls do not push it out of the list."""
    dsns = {name.value: one.dsn for name, one in api.pipeline.databases.items()}
    monkeypatch.setattr(status, "load_settings", lambda _: status.Settings.model_validate({"databases": dsns}))
    monkeypatch.setattr(status.Settings, "process_dsn", lambda _self, process: dsns[process.database])
    stage("lost", "unanswered")
    code, output, _ = oceanway("status")
    assert (code, "which reserve nothing: 1;" in output) == (0, True)
    stage("cut", "no_count", day="02-01")
    found = oceanway("status", "--limit=1", "--json")
    assert (found[0], names(found)) == (7, ["cut"])
    assert re.search(r"Calls in review: 1\s+Unanswered calls, which reserve nothing: 1", oceanway("review")[1])


def test_a_bill_names_the_units_that_it_leaves_out(api, client, tenant, stage, oceanway, monkeypatch):
    """A terminal can decline. A script needs --yes, and the correction that it is told works."""
    for name in "abcd":
        stage(name, "no_count", detail="cut; counted so far prompt_tokens=100000")
    bill = ("--bill", "--usage=output_tokens=100000")
    code, _, errors = oceanway("review", "a", *bill, typed="n\n")
    assert (code, "zero: input_tokens." in errors, "prompt_tokens=100000" in errors) == (130, True, True)
    for script in (oceanway("review", "a", *bill), oceanway("review", "a", *bill, "--json", typed="y\n")):
        assert (script[0], "--yes" in script[1] + script[2], client.account("acme").charged) == (2, True, 0)
    code, output, errors = oceanway("review", "a", *bill, "--yes")
    assert (code, output) == (0, "Charged 0.06 USD for a.\n")
    client.correct(re.search(r'correct\("(.+?)"', errors)[1], COUNT | {"output_tokens": 10**5})
    assert client.account("acme").available == Decimal("0.625")
    assert oceanway("review", "b", *bill, "--usage=prompt_tokens=100000", typed="")[::2] == (0, "")
    assert oceanway("review", "c", *bill, "--yes", typed="")[0] == 0
    with monkeypatch.context() as meter:
        meter.setenv("OCEANWAY_API_KEY", api.key(tenant, {Scope.METER}))
        code, _, errors = oceanway("review", "d", *bill)
    assert (code, "billed as zero" in errors) == (0, True)


def test_a_bulk_decision_takes_the_selected_calls_after_a_preview(api, client, stage, oceanway, monkeypatch):
    """Each filter leaves one call out, and a call without a count cannot be billed."""
    monkeypatch.setattr("oceanway.client.base.PAGE_MAX", 2)
    for name, day in (("early", "01-09"), ("a", "01-10"), ("b", "01-10"), ("late", "01-11")):
        stage(name, "unpriced", COUNT, day=day)
    stage("other", "unpriced", COUNT, "globex")
    stage("cut", "no_count")
    bill = ("review", "--bill", "--cause=unpriced", "--account=acme", "--start=2025-01-10", "--end=2025-01-11")
    previews = [oceanway(*bill, "--dry-run", "--yes"), oceanway(*bill), oceanway(*bill, typed="n\n")]
    assert [code for code, output, _ in previews if "Would charge 0.03 USD for 2 of 2" in output] == [0, 2, 130]
    assert client.account("acme").available == Decimal("0.5")
    assert "Charged 0.03 USD for 2 of 2" in oceanway(*bill, typed="y\n")[1]
    assert names(oceanway("review", "--json")) == ["early", "cut", "other", "late"]
    code, output, _ = oceanway("review", "--bill", "--yes")
    assert (code, "Charged 0.045 USD for 3 of 4" in output) == (7, True)
    code, output, _ = oceanway("review", "--bill", "--dry-run")
    assert (code, "No selected call can be decided" in output, "Would charge" in output) == (7, True, False)
    assert client.account("acme").available == Decimal("0.84")
    with monkeypatch.context() as stranger:
        stranger.setenv("OCEANWAY_API_KEY", api.key())
        assert names(oceanway("review", "--waive", "--yes", "--json")) == []


def test_a_wrong_selection_decides_nothing(stage, oceanway):
    """An empty value, as from an unset variable, does not mean every call."""
    stage("a", "no_count")
    wrong = ["--cause=timeout", "--cause=", "--account=", "--account=acne", "--start=today", "--usage=a=1", ""]
    for options in (*wrong, "a --cause=unpriced", "--start=2025-02-01 --end=2025-01-01"):
        assert oceanway("review", "--waive", "--yes", *options.split(" "))[0] != 0, options
    assert names(oceanway("review", "--json")) == ["a"]


def test_a_close_names_the_calls_of_its_month(api, tenant, stage, oceanway, monkeypatch):
    """A key that cannot list them still closes the month."""
    stage("january", "no_count")
    stage("february", "no_count", day="02-01")
    code, output, _ = oceanway("period", "close", "2025-01")
    assert (code, "january" in output, "february" in output) == (0, True, False)
    with monkeypatch.context() as manager:
        manager.setenv("OCEANWAY_API_KEY", api.key(tenant, {Scope.MANAGE}))
        code, _, errors = oceanway("period", "close", "2025-02")
    assert (code, "cannot be listed" in errors) == (0, True)


async def test_answers_of_another_model_need_a_price_book(stage, oceanway, console):  # noqa: F811
    """The requested model's prices would be the wrong ones, and so would that book's for calls with another cause."""
    stage("a", "other_model", COUNT)
    stage("b", "unpriced", COUNT)
    browser = mounted(console(Access(actions=True)))
    for form, charge in (
        ({}, "for 1 of 2"),
        ({"price_book": "mini"}, "select a cause first"),
        ({"price_book": "mini", "cause": "other_model"}, "0.015 USD for 1 of 1"),
    ):
        page = await browser.get("/reviews/bulk", params=form)
        assert charge in visible(page.text)
    with_book = ("review", "--bill", "--yes", "--price-book=mini")
    assert oceanway(*with_book)[0] == 2
    assert names(oceanway("review", "--json")) == ["a", "b"]
    code, output, _ = oceanway("review", "--bill", "--yes")
    assert (code, "needs --price-book" in output) == (7, True)
    assert "Charged 0.015 USD for 1 of 1" in oceanway(*with_book, "--cause=other_model")[1]
