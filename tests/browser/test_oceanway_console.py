"""An operator double-clicks every button that decides calls in review."""

from decimal import Decimal

import pytest

from oceanway.installation.layout import Database
from packages.oceanway.tests.api.conftest import api, client, http, oceanway, tenant  # noqa: F401 - fixtures
from packages.oceanway.tests.api.test_bulk_review import COUNT, stage  # noqa: F401 - a fixture
from packages.oceanway.tests.api.test_console_books import console  # noqa: F401 - a fixture
from seapost.console import Access
from seapost.console.serving import serving_in_background

# ruff: noqa: F811

expect = pytest.importorskip("playwright.async_api").expect


@pytest.mark.req("SEC-18")
async def test_a_double_click_makes_one_decision(api, client, tenant, stage, console, page, double_click):
    """Another customer's call moves to the place of each decided one, and the message is that of the first click."""
    for name, account in zip("abcdef", ("acme", "globex") * 3, strict=True):
        stage(name, "unpriced", COUNT, account)
    stage("y", "unanswered")
    stage("z", "unanswered", account="globex")

    def decided():
        query = "select right(call_id, 1) from api.review where decided_by = 'ana' and call_id ^@ %s order by 1"
        with api.pipeline.connect(Database.BILLING) as billing:
            calls = "".join(name for (name,) in billing.execute(query, [f"ow.api/{tenant}|"]))
        return calls, client.account("acme").charged + client.account("globex").charged

    with serving_in_background(console(Access(actions=True, actor="ana"))) as link:
        await page.goto(link)
        await page.get_by_role("link", name="Review", exact=True).click()
        for first, second, message, calls, charged in (
            ("Bill…", "Bill 0.015 USD", "Charged 0.015 USD for a.", "a", "0.015"),
            ("Bill…", "Bill 0.015 USD", "Charged 0.015 USD for b.", "ab", "0.03"),
            ("Waive…", "Waive", "Waived c.", "abc", "0.03"),
            ("Preview billing 3 served", "Bill 0.045 USD", "Charged 0.045 USD for 3 calls.", "abcdef", "0.075"),
            ("Preview waiving all 2", "Waive 2 calls", "Waived 2 calls.", "abcdefyz", "0.075"),
        ):
            before = decided()
            await double_click(page.get_by_role("button", name=first).first)
            await expect(page.get_by_role("button", name=second, exact=True)).to_be_visible()
            assert decided() == before
            await double_click(page.get_by_role("button", name=second, exact=True))
            await expect(page.get_by_role("status")).to_have_text(message)
            assert decided() == (calls, Decimal(charged))
