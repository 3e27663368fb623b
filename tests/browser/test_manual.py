"""The site of `make docs`, opened from disk."""

from tests.kit.tree import ROOT


async def test_links_and_search_work_without_a_server(page):
    """Also on a page in a subdirectory, and without a request to another site."""
    await page.goto((ROOT / "build/site/index.html").as_uri())
    await page.locator("article").get_by_role("link", name="First delivery").click()
    await page.wait_for_url("**/tutorials/first-delivery.html")
    await page.get_by_role("textbox", name="Search").press_sequentially("glossary")
    await page.locator(".md-search-result__link").first.click()
    await page.wait_for_url("**/reference/glossary.html*")
    assert "Glossary" in await page.locator("article.md-content__inner h1").inner_text()
