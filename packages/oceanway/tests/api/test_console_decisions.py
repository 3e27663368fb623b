"""A decision in the console has a preview, does what that showed, and happens once."""

import asyncio
from decimal import Decimal

import pytest

from oceanway.console import reviews
from oceanway.installation.layout import Database
from oceanway.usage.omissions import omitted
from packages.oceanway.tests.api.test_bulk_review import COUNT, names, stage  # noqa: F401 - a fixture
from packages.oceanway.tests.api.test_console_books import MARKUP, console  # noqa: F401 - a fixture
from packages.oceanway.tests.kit.consoles import confirm, submit
from seapost.console import Access
from tests.kit.html_pages import mounted, read, visible

# ruff: noqa: F811

pytestmark = pytest.mark.req("SEC-18", "REF-59")


@pytest.fixture
def ana(console):
    """An operator who may act."""
    return mounted(console(Access(actions=True, actor="ana")))


async def preview(browser, call, **entries):
    """Fill in a call's card."""
    return await submit(browser, await browser.get("/reviews"), f'|{call}"', **entries)


async def test_one_call_is_billed_after_its_amount_and_omissions_are_shown(api, client, tenant, stage, ana):
    """The preview changes nothing. All confirmations of it have one answer, and the call's page then tells the bill."""
    stage("a", "no_count", detail=f"{MARKUP}; counted so far prompt_tokens=100000; response r1")
    stage("b", "no_count")
    page = await read(ana, "/runs", id="a")
    assert "Call in review" in page
    assert (f"Reserved 0.10 USD Cause of review no_count: {MARKUP}" in page, "Total" in page) == (True, False)
    assert "Spending window" not in page
    mistyped = visible((await preview(ana, "a", usage="input_tokens=20000000000")).text)
    assert ("would charge 3,000.00 USD" in mistyped, "overdraws the account" in mistyped) == (True, True)
    assert "Not in your entry, and so billed as zero: input_tokens" in visible(
        (await preview(ana, "b", usage="output_tokens=12000")).text
    )
    shown = await preview(ana, "a", usage="output_tokens=12000")
    assert "Counted, but not in your entry, and so billed as zero: input_tokens (100,000)." in visible(shown.text)
    assert "Charge 0.0072 USD Reserved now 0.10 USD Available afterwards 0.8928 USD" in visible(shown.text)
    assert client.account("acme").available == Decimal("0.8")
    for answer in (*await asyncio.gather(confirm(ana, shown), confirm(ana, shown)), await confirm(ana, shown)):
        assert "Charged%200.0072%20USD%20for%20a." in answer.history[0].headers["set-cookie"]
    assert client.account("acme").available == Decimal("0.8928")
    with api.pipeline.connect(Database.BILLING) as billing:
        [(run, by)] = billing.execute(
            "select run_id, decided_by from api.review where call_id = %s", [f"ow.api/{tenant}|a"]
        )
    page = await read(ana, "/runs", id=f"ow.api/{tenant}|a")
    assert (by, "Call billed" in page) == ("ana", True)
    assert f"Total 0.0072 USD New run {run} Billed at 20" in page
    assert "UTC Billed by ana" in page


async def test_a_mistake_returns_to_its_card(client, stage, ana):
    """One call has the checks of a bulk decision."""
    stage("cut", "no_count")
    stage("swapped", "other_model", COUNT)
    for call, entries, message in (
        ("cut", {}, "usage: must be given"),
        ("cut", {"usage": "images=1"}, "usage.images: has no price"),
        ("cut", {"usage": "input_tokens 5"}, "usage: must name each unit once"),
        ("cut", {"usage": "input_tokens=5 input_tokens=6"}, "usage: must name each unit once"),
        ("cut", {"usage": "input_tokens=5", "price_book": "a|b"}, "price_book:"),
        ("swapped", {"usage": "input_tokens=7"}, "price_book: must be given, because another model answered"),
    ):
        page = await preview(ana, call, **entries)
        assert (page.status_code, message in visible(page.text), "<h1>Calls in review" in page.text) == (
            400,
            True,
            True,
        )
        assert page.text.count("autofocus") == 1
        assert all(page.text.count(f'value="{value}"') == 1 for value in entries.values())
    assert client.account("acme").charged == 0
    assert "Charged 0.015 USD" in (await confirm(ana, await preview(ana, "swapped", price_book="mini"))).text
    page = await submit(ana, await ana.get("/reviews"), "From (UTC)", start="2025-02-01", end="2025-01-01")
    assert (page.status_code, 'value="2025-02-01"' in page.text) == (400, True)


@pytest.mark.scenario
async def test_a_colleagues_decision_is_named(client, tenant, stage, oceanway, console, ana):
    """Whether it came before the preview or before its confirmation."""
    decided = "Call a was already waived by ben."
    for name in "abc":
        stage(name, "unpriced", COUNT)
    ben, listed = mounted(console(Access(actions=True, actor="ben"))), await ana.get("/reviews")
    one, every = await preview(ana, "a"), await submit(ana, listed, "/reviews/bulk")
    assert "Waived a." in (await confirm(ben, await preview(ben, "a", waive="1"))).text
    assert oceanway("review", "b", "--bill")[0] == 0
    for page in (await confirm(ana, one), await submit(ana, listed, '|a"')):
        assert (decided in page.text, "Charged" in page.text) == (True, False)
    answer = f"Charged 0.015 USD for 1 of 3 calls. {decided} Call b was already billed through"
    assert answer in (await confirm(ana, every)).text
    assert client.account("acme").charged == Decimal("0.03")
    assert "Call waived" in await read(ana, "/runs", id=f"ow.api/{tenant}|a")


@pytest.mark.scenario
async def test_a_bulk_decision_takes_exactly_what_it_previewed(client, tenant, stage, oceanway, ana, monkeypatch):
    """Not a later call, one that has become billable, or one whose amount has changed."""
    for name in "ab":
        stage(name, "unpriced", COUNT)
    stage("other", "unpriced", COUNT, "globex")
    stage("lost", "unanswered")
    stage("video", "unpriced", {"videos": 1})
    only = {"cause": "unpriced", "account": f"ow.api/{tenant}|acme"}
    assert "Calls in review 4" in await read(ana, "/")
    assert "No calls match" in await read(ana, "/reviews", end="2025-01-10T00:00")
    shown = await submit(ana, await ana.get("/reviews", params=only), "/reviews/bulk")
    assert ("would charge 0.03 USD for 2 of 3" in shown.text, client.account("acme").balance) == (True, 1)
    client.publish_prices("mini", {"videos": "0.02"}, version="3")
    stage("later", "unpriced", {"videos": 1}, day="01-11")
    assert "Charged 0.03 USD for 2 calls." in (await confirm(ana, shown)).text
    shown = await preview(ana, "video")
    client.publish_prices("mini", {"videos": "0.2"}, version="4")
    assert "video was not decided: the amount has changed" in (await confirm(ana, shown)).text
    assert client.account("acme").charged == Decimal("0.03")
    monkeypatch.setattr(reviews, "BULK_MAX", 3)
    shown = await submit(ana, await ana.get("/reviews"), "/reviews/bulk", waive="1")
    assert "Waived 3 calls." in (await confirm(ana, shown)).text
    assert names(oceanway("review", "--json")) == ["lost"]


async def test_a_reader_is_told_how_to_get_the_permission(tenant, stage, console, ana):
    """A preview needs it too, because it uses the login that writes."""
    stage("a", "unpriced", COUNT)
    reader = mounted(console(Access()))
    assert "oceanway up --allow-actions" in await read(reader, "/reviews")
    for path in ("/reviews/one", "/reviews/bulk"):
        await read(reader, path, 403, job=f"ow.api/{tenant}|a")
    shown = await preview(ana, "a")
    reader.cookies = ana.cookies
    assert (await confirm(reader, shown)).status_code == 403


@pytest.mark.parametrize(
    ("usage", "detail", "counted"),
    [
        ('{"prompt_tokens": 9, "completion_tokens": 5, "prompt_tokens_details": {"cached_tokens": 4}}', "", [4, 5]),
        ('{"promptTokenCount": 9, "candidatesTokenCount": 5, "totalTokenCount": 14}', "", [0, 9]),
        (None, "cut; counted so far input_tokens=9 cache_read_input_tokens=4; response msg_1", [4, 9]),
        (None, "the provider sent no token count", [0, 0]),
        ('{"input_tokens": 9, "output_tokens": 5, "server_tool_use": {"web_search_requests": 2}}', "", [0, 9, 2]),
    ],
)
def test_counts_are_named_by_their_units(usage, detail, counted):
    """Also one without a price. A unit's tiers are one unit."""
    units = ["input_tokens", "input_tokens__flex", "cached_input_tokens", "output_tokens"]
    wanted = dict(zip(("cached_input_tokens", "input_tokens", "web_search_requests"), counted, strict=False))
    assert omitted(["completion_tokens"], units, usage, detail) == wanted
