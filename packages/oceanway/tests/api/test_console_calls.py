"""Each audience's console after an ordinary day, with the installation's real logins."""

import asyncio
import re
from contextlib import suppress
from datetime import UTC, datetime
from urllib.parse import unquote

import httpx
import pytest

from oceanway.client import Client, UsageRecord
from oceanway.console import create_console
from oceanway.installation.settings import Settings
from packages.oceanway.tests.kit.consoles import confirm, submit, with_logins
from seapost.console import Access
from tests.kit.html_pages import all_rows, crawl, mounted, read, visible

pytestmark = pytest.mark.req("OPS-17", "SEC-17", "SEC-18")

TENANT, ACCOUNT, BOOK, BUYER, OPERATOR = NAMES = "northwind", "wilhelmina", "discountfor", "annabel", "octavia"
USAGE = {"input_tokens": 1200, "output_tokens": 80}
CALLS = ("plain", "whole", "corrected", "failed", "open", "cut", "decided", "lost", "imported", "late")


def live_a_day(api):
    """Each kind of call, for a tenant whose IDs, tags and price book all have names in them."""
    key, tags = api.key(TENANT), {BUYER: BUYER}
    with (
        Client(api.url, key) as client,
        httpx.Client(base_url=api.url, headers={"authorization": f"Bearer {key}"}, trust_env=False) as http,
    ):
        client.create_account(ACCOUNT)
        client.top_up(ACCOUNT, 5, reference=BUYER)
        client.grant_credit(ACCOUNT, "0.0001", reference="welcome", expires_at=datetime(2999, 1, 1, tzinfo=UTC))
        client.publish_prices(BOOK, {"input_tokens": "0.15", "output_tokens": "0.60"}, per=10**6)
        client.set_limit(ACCOUNT, 4, tag=BUYER)

        def meter(name, **options):
            return client.meter(ACCOUNT, BOOK, reserve="0.25", run_id=name, tags=tags, **options)

        for name in ("plain", "corrected", "whole", f"{BUYER}-1"):
            with meter(name, own_run=name not in {"plain", "corrected"}) as call:
                call.report(USAGE)
        for name, error in (("failed", ValueError), ("lost", TimeoutError)):
            with suppress(error), meter(name):
                raise error
        for name in ("open", "cut", "decided"):
            client.admit(ACCOUNT, BOOK, reserve="0.25", run_id=name, tags=tags)
        for name in ("cut", "decided"):
            review = {"cause": "unpriced", "detail": f"ask {BUYER}", "usage": USAGE}
            http.post(f"/v1/runs/{name}/review", json=review).raise_for_status()
        record = UsageRecord(id="imported", account=ACCOUNT, price_book=BOOK, usage=USAGE)
        client.record([record], import_id=client.begin_import(f"{BUYER}.csv", digest="a").id)
        api.settle()
        client.correct("corrected", {"input_tokens": 5000})
        api.settle()
        with meter("late") as call:
            call.report(USAGE)
    with Client(api.url, api.key("default")) as client:
        client.create_account(ACCOUNT)
        client.top_up(ACCOUNT, 1, reference=BUYER)
        client.publish_prices(BOOK, {"input_tokens": "1"}, per=10**6)
        client.admit(ACCOUNT, BOOK, reserve="0.5", run_id="open")


@pytest.fixture(scope="module")
def settings(api, tmp_path_factory):
    """After the day, in which an operator has also billed a call."""
    live_a_day(api)

    async def decide(browser):
        await confirm(browser, await submit(browser, await browser.get("/reviews"), '|decided"'))

    with with_logins(api.pipeline, tmp_path_factory.mktemp("trust"), policy={"stuck_after_seconds": 0}) as settings:
        asyncio.run(decide(mounted(create_console(settings, access=Access(actions=True, actor=OPERATOR)))))
        yield settings


def browser_of(settings, audience="operator"):
    """With every permission."""
    return mounted(create_console(settings, access=Access(actions=True, payloads=True, actor="me"), audience=audience))


@pytest.mark.scenario
@pytest.mark.timeout(600)
async def test_every_link_of_every_audience_opens_and_only_operators_read_names(settings):
    """The others search for every call, and for every event that the operator has reached."""
    searches = [f"/runs?id={name}" for name in CALLS]
    pages = await crawl(browser_of(settings), "/", *searches, f"/prices?tenant={TENANT}", f"/imports?tenant={TENANT}")
    runs = [text for url, text in pages.items() if "/runs?id=" in url]
    assert all(any(name in text for text in runs) for name in NAMES)
    assert not [text for text in runs if "No run matches" in text]
    events = {one for text in runs for one in re.findall(r"/events/([0-9a-f-]{36})", text)}
    assert len(events) > 10
    for audience in ("support", "auditor"):
        pages = await crawl(
            browser_of(settings, audience), "/", *searches, *(f"/runs?kind=event&id={one}" for one in events)
        )
        assert sum("Timeline" in text for text in pages.values()) > len(events)
        for url, text in pages.items():
            assert not [name for name in NAMES if name in unquote(text)], url
            assert "No run matches" not in text, url


async def test_a_charge_leads_to_its_window(settings):
    """Its page has the timeline. That of a window that is not posted says so."""
    operator = browser_of(settings)
    charged = [row[0] for row in await all_rows(operator, "/account", id=f"ow.api/{TENANT}|{ACCOUNT}")]
    window = next(one for one in charged if "window/" in one)
    assert re.search("Spending window in the ledger.*Admitted.*Billed", await read(operator, "/runs", id=window))
    [link] = re.findall(r'href="/ops([^"]+)" *>not in the ledger yet', (await operator.get("/runs?id=late")).text)
    assert "Spending window not in the ledger yet" in await read(operator, link)


async def test_an_open_call_shows_its_hold(settings):
    """So does one in review. Neither has a total yet."""
    operator = browser_of(settings)
    rows = {row[0]: row for row in await all_rows(operator, "/account/calls", id=f"ow.api/{TENANT}|{ACCOUNT}")}
    assert [[rows[name][column] for column in (2, 4)] for name in ("open", "cut", "decided", "plain")] == [
        ["open", "0.25 USD reserved"],
        ["in review", "0.25 USD reserved"],
        ["billed", "in its new run"],
        ["settled", "0.000228 USD"],
    ]
    assert re.findall(r"Reserved (\S+)", await read(operator, "/runs", id="open")) == ["0.50", "0.25"]
    assert re.findall(r"Reserved (\S+)", await read(operator, "/runs", id=f"ow.api/{TENANT}|open")) == ["0.25"]


async def test_support_finds_a_call_and_its_events_without_a_name(settings):
    """It needs no tenant's prefix. An auditor gets no amount."""
    support, markup = browser_of(settings, "support"), (await browser_of(settings).get(f"/runs?id={BUYER}-1")).text
    event = re.search(r"/events/([0-9a-f-]{36})", markup)[1]
    for query, wanted in {
        "id=plain": "Call settled .* Total 0.000228 USD .* input_tokens 1,200 .* Billed",
        "id=cut": "Call in review .* Reserved 0.25 USD Cause of review unpriced",
        "id=decided": "Call billed .* Total 0.000228 USD",
        f"kind=event&id={event}": "Original bill 0.000228",
    }.items():
        page = (await support.get(f"/runs?{query}")).text
        assert re.search(wanted, visible(page)), query
        assert not [name for name in NAMES if name in page], query
    page = await read(browser_of(settings, "auditor"), "/runs", id="plain")
    assert ("Call settled" in page, "Billed" in page, "0.000" in page) == (True, True, False)


async def test_timelines_need_only_the_login_of_core(settings):
    """The page then says that it has not searched the calls."""
    core = Settings.model_validate({"databases": {"core": settings.dsn("core")}, "trust": settings.trust})
    page = await read(browser_of(core, "support"), "/runs", id=f"ow.api/{TENANT}|whole")
    assert re.search("Calls were not searched.*Original bill 0.000228", page)


async def test_a_mistake_in_a_search_returns_to_its_form(settings):
    """With what was entered."""
    operator, account = browser_of(settings), f"?id=ow.api/{TENANT}|{ACCOUNT}"
    for path, entries in {
        "/runs": {"id": "1", "kind": "event"},
        f"/account/calls{account}": {"tag": "no value", "state": "open"},
        f"/account/statement{account}": {"month": "May"},
    }.items():
        page = await submit(operator, await operator.get(path), '"filters"', **entries)
        assert (page.status_code, 'role="alert">' in page.text) == (400, True)
        assert all(re.search(f'value="{one}"( selected|\\s+placeholder)', page.text) for one in entries.values())
