"""Logs in to a console and out again, and tries a copy of the cookie."""

import httpx

from tests.kit.console import TOKEN, client, fields

NOT_STORED = "the database did not store that"


async def log_in(console):
    """A browser on the console's first page, a copy of its cookies, and that page's form."""
    browser = client(console, None)
    page = await browser.get("/login", params={"token": TOKEN}, follow_redirects=True)
    assert page.status_code == 200
    return browser, httpx.Cookies(browser.cookies), fields(page)


async def status(console, cookies):
    """What the console answers to another browser that has these cookies."""
    other = client(console, None)
    other.cookies = httpx.Cookies(cookies)
    return (await other.get("/")).status_code


async def check_logout(start):
    """`start` makes another process. One has seen the session before the logout, and one starts afterwards."""
    first, second = start(), start()
    (browser, copy, form), (_, colleague, _) = await log_in(first), await log_in(first)
    assert await status(second, copy) == 200
    page = await browser.post("/logout", data=form, follow_redirects=True)
    assert (page.status_code, NOT_STORED in page.text) == (401, False)
    assert [await status(one, copy) for one in (first, second, start())] == [401] * 3
    assert [await status(one, colleague) for one in (first, second)] == [200] * 2
