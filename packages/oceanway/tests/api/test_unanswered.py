"""Calls whose caller received nothing are counted, stay out of bulk billing, and expire."""

import json

import pytest

from oceanway.cli.commands import status
from oceanway.installation.layout import Database
from oceanway.installation.settings import Settings
from oceanway.upkeep import unbilled
from packages.oceanway.tests.api.test_bulk_review import COUNT, names, stage  # noqa: F401 - a fixture
from packages.oceanway.tests.api.test_console_books import console  # noqa: F401 - a fixture
from packages.oceanway.tests.api.test_corrections import rows
from packages.oceanway.tests.api.test_windows import age_windows, purge  # noqa: F401 - a fixture
from seapost.console import Access
from seapost.telemetry import metrics
from tests.kit.html_pages import mounted, read, visible
from tests.kit.telemetry import values

# ruff: noqa: F811

pytestmark = pytest.mark.req("REF-59")


@pytest.fixture
def staged(stage):
    """One served call and three unanswered ones."""
    stage("served", "unpriced", COUNT)
    for name, account in (("a", "acme"), ("b", "globex"), ("c", "globex")):
        stage(name, "unanswered", account=account)


@pytest.mark.scenario
@pytest.mark.usefixtures("staged")
def test_they_are_counted_and_their_account_is_named(api, tenant, oceanway, monkeypatch):
    """They have a gauge of their own, because the alert fires on every cause of the other."""
    dsns = {name.value: one.dsn for name, one in api.pipeline.databases.items()}
    settings = Settings.model_validate({"databases": dsns})
    monkeypatch.setattr(status, "load_settings", lambda _: settings)
    monkeypatch.setattr(Settings, "process_dsn", lambda _self, process: dsns[process.database])
    assert f"Account globex of tenant {tenant} has the most: 2" in oceanway("status")[1]
    found = json.loads(oceanway("status", "--json", "--limit=1")[1])
    assert found["mostUnanswered"] == {"tenant": tenant, "account": "globex", "count": 2}
    monkeypatch.setattr(unbilled, "WorkLoop", lambda _name, step, _pace: step)
    with unbilled.counting_unbilled(settings, api.pools[Database.BILLING]) as step:
        step(1)
        exported = metrics.PROCESS.exposition()
    assert values(exported, "oceanway_calls_unanswered") == [3]
    assert sum(values(exported, "oceanway_calls_in_review")) == 1


@pytest.mark.usefixtures("staged")
async def test_bulk_billing_leaves_them_out_unless_selected(oceanway, console):
    """So does the table of a month's close. A waiver includes them."""
    browser = mounted(console(Access(actions=True)))
    assert "Preview billing 1 served" in await read(browser, "/reviews")
    for form, summary in (({}, "1 of 1"), ({"waive": "1"}, "4 of 4")):
        page = await browser.get("/reviews/bulk", params=form)
        assert summary in visible(page.text)
    closing = oceanway("period", "close", "2025-01")[1]
    assert ("unpriced" in closing, "unanswered" in closing) == (True, False)
    for flag in ("--dry-run", "--yes"):
        billed = oceanway("review", "--bill", flag, "--json")
        assert (billed[0], names(billed)) == (0, ["served"])
    assert names(oceanway("review", "--bill", "--cause=unanswered", "--dry-run", "--json")) == ["a", "b", "c"]


@pytest.mark.scenario
@pytest.mark.usefixtures("staged")
def test_retention_deletes_them(api, client, tenant, oceanway, purge):
    """Only once they are old. A served call keeps its hold, and a charge for an unanswered one stays."""
    assert oceanway("review", "a", "--bill", "--usage=input_tokens=100000")[0] == 0
    api.settle()
    purge()
    assert names(oceanway("review", "--json")) == ["served", "b", "c"]
    before = client.accounts(), client.statement("acme"), client.statement("globex")
    age_windows(api, tenant)
    purge()
    left = "select call_id from api.call full join api.review using (call_id) where starts_with(call_id, %s)"
    assert rows(api, left, f"ow.api/{tenant}|") == [(f"ow.api/{tenant}|served",)]
    assert (client.accounts(), client.statement("acme"), client.statement("globex")) == before
    assert "purged" in oceanway("review", "b", "--waive")[2]
