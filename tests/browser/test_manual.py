"""The site of `make docs`, opened from disk."""

import pytest

from tests.kit.tree import ROOT


async def test_links_and_search_work_without_a_server(page):
    """Also on a page in a subdirectory, and without a request to another site."""
    await page.goto((ROOT / "build/site/index.html").as_uri())
    await page.locator("article").get_by_role("link", name="Your first task").click()
    await page.wait_for_url("**/start/first-task.html")
    await page.get_by_role("textbox", name="Search").press_sequentially("glossary")
    await page.locator(".md-search-result__link").first.click()
    await page.wait_for_url("**/reference/glossary.html*")
    assert "Glossary" in await page.locator("article.md-content__inner h1").inner_text()


@pytest.mark.parametrize(
    ("words", "wanted"),
    [("roll back", "tasks/deploying"), ("cron", "tasks/scheduling"), ("delete old events", "operations/deleting")],
)
async def test_search_ranks_the_page_with_the_steps_high(page, words, wanted):
    """The page with the steps is among the first three."""
    await page.goto((ROOT / "build/site/index.html").as_uri() + f"?q={words}")
    links = page.locator(".md-search-result__item > a:first-child")
    await links.nth(2).wait_for()
    found = " ".join([await links.nth(rank).get_attribute("href") for rank in range(3)])
    assert wanted in found
