"""The console shows a tenant's calls, statements, payments, prices and imports with the auditor's rights."""

import asyncio
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime, timedelta

import pytest

from oceanway.client import UsageRecord
from oceanway.console import books, create_console, decisions, pages, reviews, runs, sessions
from oceanway.installation.layout import Database, Kind
from oceanway.installation.settings import Settings
from oceanway.upkeep import store
from oceanway.upkeep.stuck import find_stuck
from seapost.console import Access
from tests.kit.html_pages import all_rows, mounted, read

MARKUP = "<b>search</b>"
USAGE = {"input_tokens": 1200, "output_tokens": 80}


def stage(api, client):
    """A closed January with a later adjustment, an import, a refund, credit and two tagged calls."""
    at = datetime(2025, 1, 5, tzinfo=UTC)
    record = UsageRecord(id="old", account="acme", price_book="mini", usage=USAGE, occurred_at=at)
    client.record([record], import_id=client.begin_import("january.csv", digest="a").id)
    client.close_period("2025-01", time_zone="Europe/Berlin")
    client.correct("old", {"input_tokens": 200})
    client.refund("acme", "0.25", reference="back", top_up="first")
    client.grant_credit("acme", 5, reference="welcome", expires_at=datetime(2999, 1, 1, tzinfo=UTC))
    for name in ("a", "b"):
        client.close_run(client.admit("acme", "mini", reserve="0.01", run_id=name, tags={"project": MARKUP}).id, USAGE)
    client.set_limit("acme", "0.0004", tag="project")
    api.settle()


@pytest.fixture
def console(api, monkeypatch):
    """The application, on read-only connections in the auditor's role."""

    @contextmanager
    def reading(_settings, database, kind=Kind.AUDIT, _options=None):
        with api.pipeline.databases[database].connect(autocommit=True) as connection:
            if database == "billing" and kind is Kind.DRIVE:
                connection.execute("set role oceanway_billing_service")
            elif database == "billing":
                connection.execute("set role oceanway_auditor; set default_transaction_read_only = on")
            yield connection

    for module in (books, decisions, pages, reviews, runs, sessions):
        monkeypatch.setattr(module, "reading", reading)
    dsns = {name.value: one.dsn for name, one in api.pipeline.databases.items()}
    settings = Settings.model_validate({"databases": dsns})
    monkeypatch.setattr(Settings, "process_dsn", lambda _self, _process: dsns["billing"])
    return lambda access: create_console(settings, access=access)


@pytest.mark.scenario
@pytest.mark.req("OPS-17", "REF-37")
async def test_the_pages_show_what_the_api_does(api, client, tenant, console, monkeypatch):
    """Another tenant's names have a prefix, and tags stay text."""
    await asyncio.to_thread(stage, api, client)
    monkeypatch.setattr(pages, "PAGE_SIZE", 1)
    browser, prefix = mounted(console(Access())), f"ow.api/{tenant}|"
    account = f"{prefix}acme"
    call = await read(browser, "/runs", id=f"{prefix}a")
    assert "input_tokens mini, version 1 1,200 0.00000015 0.00018 0.00 0.00" in call
    assert f"project={MARKUP}" in call
    assert [row[0] for row in await all_rows(browser, "/account/calls", id=account)] == ["b", "a", "old"]
    assert f"{MARKUP} 2 0 0.000456 USD" in await read(browser, "/account/calls", id=account, by="project")
    assert "closed in Europe/Berlin" in await read(browser, "/account/statement", id=account, month="2025-01")
    february = await read(browser, "/account/statement", id=account, month="2025-02")
    assert "Adjustments -0.000198 Closing balance -0.00003" in february
    assert [row[2] for row in await all_rows(browser, "/account/payments", id=account)] == ["1.00", "-0.25", "5.00"]
    [default, used] = await all_rows(browser, "/account/limits", id=account)
    assert (default[0], used[0]) == ("project, each value default", f"project={MARKUP} default reached")
    assert used[2:7] == ["0.0004", "2", "0.000456", "0.00", "0.00"]
    assert "Credit left 4.999" in await read(browser, "/account", id=account)
    assert "output_tokens 0.0000006 USD" in await read(browser, "/prices", tenant=tenant)
    assert "billed 1 0 0.000228 USD" in await read(browser, "/imports", tenant=tenant)
    assert "No imports" in await read(browser, "/imports")
    assert "Account not found" in await read(browser, "/account/calls", 404, id="acme")
    for name, path in {"month": "statement", "state": "calls", "tag": "calls", "cursor": "payments"}.items():
        assert f"{name}:" in await read(browser, f"/account/{path}", 400, id=account, **{name: "?"})


async def test_an_account_with_an_unposted_call_does_not_say_no_charges(client, tenant, console):
    """The ledger gets the call with its window."""
    record = UsageRecord(id="new", account="acme", price_book="mini", usage=USAGE)
    await asyncio.to_thread(client.record, [record])
    page = await read(mounted(console(Access())), "/account", id=f"ow.api/{tenant}|acme")
    assert ("Not in the ledger yet" in page, "No charges" in page) == (True, False)


async def test_stuck_pages_continue_after_an_unposted_window(api, client, tenant, console, monkeypatch):
    """Each account has its own window, and a page holds one."""

    def stage_windows():
        for account in ("one", "two", "three"):
            client.create_account(account)
            client.top_up(account, 1, reference=account)
            client.close_run(client.admit(account, "mini", reserve="0.01").id, USAGE)
        api.sql("select api.post_claim_v1(100, interval '1 hour', interval '0')")
        api.sql("update api.spending_window set claimed_at = claimed_at - interval '1 day' where state = 'closed'")

    await asyncio.to_thread(stage_windows)
    browser = mounted(console(Access()))
    whole = [row[0] for row in await all_rows(browser, "/stuck")]
    monkeypatch.setattr(pages, "PAGE_SIZE", 1)
    assert sorted(row[0] for row in await all_rows(browser, "/stuck")) == sorted(whole)
    assert sum(tenant in one for one in whole) == 3
    api.sql("update api.spending_window set due_at = now() where state = 'closed'")
    await asyncio.to_thread(api.settle)


def test_a_window_that_cannot_be_posted_is_stuck(api, client, tenant):
    """It is listed however often its lease is renewed, and not once it is posted."""

    def stuck():
        with ExitStack() as stack:
            names = Database.BILLING, Database.EXECUTION, Database.METERING
            billing, *others = (stack.enter_context(api.pipeline.connect(name)) for name in names)
            billing.execute("set role oceanway_auditor")
            found = find_stuck(billing, *others, timedelta(0), 100).runs
            window = store.window_of(billing, f"ow.api/{tenant}|call")
            return [(one.run_id == window[0], one.held, one.cause) for one in found if tenant in one.account_id]

    client.close_run(client.admit("acme", "mini", reserve="0.01", run_id="call").id, USAGE)
    assert stuck() == []
    api.sql("select api.post_claim_v1(100, interval '1 hour', interval '0')")
    assert stuck() == [(True, "0.000228", "not_posted")]
    api.sql("update api.spending_window set due_at = now() where state = 'closed'")
    api.settle()
    assert stuck() == []
