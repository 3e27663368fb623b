"""A seller follows calls in review, charges and prices through the console. The pages must agree with the database."""

import asyncio
import re
from datetime import UTC, datetime
from decimal import Decimal

import pytest
from httpx import URL

from oceanway.console import create_console, pages
from oceanway.installation.layout import Database
from packages.oceanway.tests.api.conftest import api, client, http, oceanway, tenant  # noqa: F401 - fixtures
from packages.oceanway.tests.kit.consoles import with_logins
from seapost.console import Access
from seapost.console.serving import serving_in_background

# ruff: noqa: F811

expect = pytest.importorskip("playwright.async_api").expect
pytestmark = pytest.mark.req("OPS-17", "SEC-18", "REF-59")


class Seller:
    """The console in a browser, and the books behind it. One image costs 0.125 USD."""

    def __init__(self, api, client, http, tenant, page):
        self.api, self.client, self.http, self.page = api, client, http, page
        self.prefix, self.main = f"ow.api/{tenant}|", page.get_by_role("main")

    def review(self, name, account="acme", cause="unpriced", images=4, **options):
        """Put a tagged call in review."""
        self.client.admit(account, "images", reserve="0.1", run_id=name, tags={"team": "red"}, **options)
        body = {"cause": cause, "detail": "why", "usage": {"images": images}}
        self.http.post(f"/v1/runs/{name}/review", json=body).raise_for_status()

    def rows(self, query, *values):
        """Query billing's database."""
        with self.api.pipeline.connect(Database.BILLING) as billing:
            return billing.execute(query, values).fetchall()

    async def open(self, path, **query):
        """Go to a page of the console."""
        await self.page.goto(str(URL(self.page.url).copy_with(path=path, params=query)))

    async def click(self, role, name):
        """Follow a link or press a button, and wait for the next page."""
        async with self.page.expect_event("load"):
            await self.main.get_by_role(role, name=name, exact=True).first.click()

    def table(self, heading):
        """The rows of the table with this column."""
        return self.page.locator("table", has=self.page.locator(f"th:text-is('{heading}')")).locator("tbody tr")


@pytest.fixture(scope="module")
def settings(api, tmp_path_factory):
    """With the installation's real logins, and so with its timeouts."""
    with with_logins(api.pipeline, tmp_path_factory.mktemp("trust")) as settings:
        yield settings


@pytest.fixture
async def seller(api, client, http, tenant, oceanway, settings, page):
    """Logged in as `ana`. No call is left in review for the next test."""
    client.publish_prices("images", {"images": "0.125"})
    with serving_in_background(create_console(settings, access=Access(actions=True, actor="ana"))) as link:
        await page.goto(link)
        yield Seller(api, client, http, tenant, page)
    assert oceanway("review", "--waive", "--yes")[0] == 0


async def test_a_call_is_not_settled_until_it_is_billed_and_then_counts_once(seller, client):
    """Its amount has the same form in the preview, the notice and the statement, which also rounds it."""
    account, main = f"{seller.prefix}acme", seller.main
    seller.review("a", images=12_001)
    await seller.open("/account", id=account)
    await expect(main).to_contain_text("1 call is in review, and not settled.")
    await seller.click("link", "Statement")
    await expect(main).to_contain_text(re.compile(r"Calls 1\s+Not settled 1.*Nothing charged yet", re.DOTALL))
    await seller.click("link", "Show calls in review")
    await expect(seller.table("State")).to_have_text([re.compile(r"a\s+images\s+in review")])
    await main.get_by_role("combobox", name="State").select_option("settled")
    await main.get_by_role("textbox", name="Total by tag").fill("team")
    await seller.click("button", "Show")
    await expect(main).to_contain_text("No calls match")
    await expect(seller.table("Not settled").locator("td")).to_have_text(["red", "1", "1", "0.00 USD"])
    totals = seller.page.url

    await seller.open("/reviews")
    await seller.click("button", "Bill…")
    await seller.click("button", "Bill 1,500.125 USD")
    await expect(main.get_by_role("status")).to_have_text("Charged 1,500.125 USD for a.")
    assert seller.rows("select sum(amount) from api.call where account = %s", account) == [(Decimal("1500.125"),)]
    await seller.page.goto(totals)
    await expect(seller.table("Not settled").locator("td")).to_have_text(["red", "1", "0", "1,500.125 USD"])
    await seller.click("link", "Statement")
    await expect(main).to_contain_text(
        re.compile(r"Amount to invoice 1,500.12 USD.*Calls 1\s+Not settled 0", re.DOTALL)
    )
    assert client.statement("acme").billed_rounded == Decimal("1500.12")


async def test_an_unanswered_call_has_its_own_state_and_filter(seller):
    """It needs no decision, so it is not among the calls that are not settled."""
    seller.review("served")
    seller.review("lost", cause="unanswered")
    await seller.open("/account/statement", id=f"{seller.prefix}acme")
    await expect(seller.main).to_contain_text(re.compile(r"Calls 2\s+Not settled 1"))
    await seller.open("/account/statement", id=f"{seller.prefix}acme", month="2025-01")
    await expect(seller.main.locator(".banner:visible")).to_have_count(0)
    await seller.page.go_back()
    await seller.click("link", "Show unanswered calls")
    await expect(seller.table("State")).to_have_text([re.compile(r"lost\s+images\s+unanswered")])


async def test_a_bulk_bill_says_how_far_it_came_before_a_locked_account(api, seller, client):
    """The rest is billed once the lock is gone."""
    for number in range(1, 8):
        client.create_account(f"shop{number}")
        client.top_up(f"shop{number}", 1, reference=f"shop{number}")
        seller.review(f"call{number}", f"shop{number}")
    charged = "select right(account, 1) from api.call where account ^@ %s and amount = 0.5 order by 1"
    await seller.open("/reviews")
    await seller.click("button", "Preview billing 7 served")
    with api.pipeline.connect(Database.BILLING) as other, other.transaction():
        other.execute("select from billing.account where billing_account_id = %s for update", [f"{seller.prefix}shop3"])
        await seller.click("button", "Bill 3.50 USD")
    await expect(seller.main.get_by_role("status")).to_have_text(
        "Charged 1.00 USD for 2 of 7 calls. Call call3 was not decided: the database timed out, probably because its "
        "account is locked. 4 more calls were not tried. Preview again to decide the rest."
    )
    assert seller.rows(charged, seller.prefix) == [("1",), ("2",)]
    await seller.click("button", "Preview billing 5 served")
    await seller.click("button", "Bill 2.50 USD")
    assert seller.rows(charged, seller.prefix) == [(number,) for number in "1234567"]


async def test_a_charge_leads_to_the_calls_of_its_window(api, seller, client, oceanway, monkeypatch):
    """On two pages. A billed review is there once, and leads to the call that it decides."""
    monkeypatch.setattr(pages, "PAGE_SIZE", 2)
    seller.review("reviewed", images=1)
    assert oceanway("review", "reviewed", "--bill")[0] == 0
    for name in "ab":
        client.close_run(client.admit("acme", "images", reserve="0.2", run_id=name).id, {"images": 1})
    await asyncio.to_thread(api.settle)
    [(window,)] = seller.rows("select run_id from api.spending_window where account ^@ %s", seller.prefix)
    await seller.open("/account", id=f"{seller.prefix}acme")
    await seller.click("link", window)
    await expect(seller.main).to_contain_text(re.compile(r"Calls\s*3\s*Amount\s*0.375 USD"))
    await expect(seller.table("Call").get_by_role("link")).to_have_text(["b", "a"])
    await seller.click("link", "Next page")
    await expect(seller.table("Call")).to_have_text([re.compile(r"the decision on reviewed.*0.125 USD", re.DOTALL)])
    await seller.click("link", "reviewed")
    await expect(seller.main.locator(".badge")).to_have_text(["billed"])


async def test_the_current_price_version_is_marked(seller, client, tenant):
    """It is the one at which a new call is admitted."""
    client.publish_prices("images", {"images": "0.2"}, version="2")
    client.publish_prices("images", {"images": "0.3"}, version="3", effective_at=datetime(2999, 1, 1, tzinfo=UTC))
    await seller.open("/prices", tenant=tenant, name="images")
    await expect(seller.table("State").locator(".badge")).to_have_text(["superseded", "current", "scheduled"])
    assert client.admit("acme", "images", reserve="0.2").price_book_version == "2"


async def test_a_call_with_its_own_run_has_one_state_and_is_then_waived(api, seller):
    """The pipeline has finalized its run, to release the hold."""
    seller.review("whole", own_run=True)
    await asyncio.to_thread(api.settle)
    await seller.open("/runs", id=f"{seller.prefix}whole")
    await expect(seller.main).to_contain_text("Closed without a charge")
    await expect(seller.main.locator(".badge")).to_have_text(["in review"])
    await seller.click("link", "Open the account's calls in review")
    await seller.click("button", "Waive…")
    await seller.click("button", "Waive")
    await seller.open("/runs", id=f"{seller.prefix}whole")
    await expect(seller.main.locator(".badge")).to_have_text(["waived"])
    query = "select c.closed_at from api.review as v join api.call as c on c.call_id = v.run_id where v.call_id = %s"
    [(at,)] = seller.rows(query, f"{seller.prefix}whole")
    await expect(seller.main).to_contain_text(
        re.compile(rf"Waived at\s*{at.astimezone(UTC):%F %T} UTC\s*Waived by\s*ana")
    )


async def test_a_filter_says_that_it_names_nothing(seller, tenant):
    """A known name without matches reads differently."""
    for path, query, text in (
        ("/reviews", {"account": "acne"}, "No account has the ID “acne”"),
        ("/reviews", {"account": f"{seller.prefix}acme"}, "No calls match"),
        ("/prices", {"tenant": "<b>"}, "No tenant “<b>” is known"),
        ("/prices", {"tenant": tenant, "name": "imags"}, "This tenant has no price book “imags”"),
        ("/imports", {"tenant": tenant[:-1]}, "is known"),
        ("/imports", {"tenant": tenant}, "No imports"),
    ):
        await seller.open(path, **query)
        await expect(seller.main).to_contain_text(text)
