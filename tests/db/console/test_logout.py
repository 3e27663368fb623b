"""A logout ends its session in every process of a console, also for a copy of the cookie."""

import httpx
import pytest

from seapost.console import Access, create_console
from seapost.runtime import load_settings
from tests.kit.console import TOKEN, client
from tests.kit.html_pages import visible
from tests.kit.logouts import NOT_STORED, check_logout, log_in, status
from tests.kit.proxy import Proxy

pytestmark = pytest.mark.req("SEC-18")


def process(dsn, role="seapost_operator"):
    """A console that shares only its token and its database with the others."""
    settings = load_settings({"database": {"dsn": dsn, "role": role}}, environment={})
    return create_console(settings=settings, access=Access(token=TOKEN))


async def test_a_copy_of_the_cookie_is_refused_by_every_process(database):
    """Other logins go on."""
    await check_logout(lambda: process(database.dsn))


async def test_a_login_that_only_reads_ends_the_session_in_its_own_process_and_says_so(database):
    """Its pages work all the same."""
    console = process(database.dsn, "seapost_auditor")
    browser, copy, form = await log_in(console)
    page = await browser.post("/logout", data=form, follow_redirects=True)
    assert (NOT_STORED in visible(page.text), await status(console, copy)) == (True, 401)


async def test_during_an_outage_a_process_admits_only_the_sessions_that_it_knows(database):
    """It cannot tell whether another session has ended. Only a user who is admitted gets the navigation."""
    with Proxy.before_database(database.dsn) as proxy:
        first, second = process(proxy.dsn(database.dsn)), process(proxy.dsn(database.dsn))
        browser, copy, form = await log_in(first)
        other = client(second, None)
        other.cookies = httpx.Cookies(copy)
        proxy.is_refusing = True
        pages = [await one.get("/") for one in (browser, other)]
        assert [(page.status_code, "Audit log" in page.text) for page in pages] == [(503, True), (503, False)]
        assert NOT_STORED in visible((await browser.post("/logout", data=form, follow_redirects=True)).text)
        proxy.is_refusing = False
        assert await status(first, copy) == 401
