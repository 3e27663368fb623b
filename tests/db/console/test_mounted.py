"""The console in an application with its own login, and while the database fails during an action."""

import asyncio

import httpx
import pytest
from fastapi import FastAPI
from starlette.responses import RedirectResponse

from seapost.console import Access, User, create_console
from seapost.runtime import Operator
from tests.kit.backends import backends
from tests.kit.console import fields, links, place, route
from tests.kit.eventually import eventually_async
from tests.kit.html_pages import visible
from tests.kit.proxy import Proxy

pytestmark = pytest.mark.req("SEC-18", "RTY-06")

RETIRE = "/seapost/deliveries/preview?destination=billing&action=retire"
ACTION = "/seapost/deliveries/action"
IN_DOUBT = "The action may have taken effect"


def browser_of(dsn, accounts):
    """A client of an application that looks up the cookie `account` in `accounts`, on each request."""

    def authenticate(request):
        name = request.cookies.get("account")
        return accounts.get(name) if name else RedirectResponse("/sign-in")

    app = FastAPI()
    app.mount("/seapost", create_console(dsn, access=Access(authenticate=authenticate, hosts=["shop.example"])))
    return httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://shop.example")


@pytest.fixture
def statuses(database):
    """Places three orders. Returns a function that reads the states of their deliveries."""
    route(database, "billing")
    for key in "abc":
        place(database, key, note="private")
    with database.connect(autocommit=True) as connection:
        yield lambda: [status for (status,) in connection.execute("select status from seapost.outbox_deliveries")]


async def test_the_applications_users_get_their_own_permissions_and_audit_records(database, statuses):
    """A permission that is withdrawn between a preview and its confirmation no longer counts."""
    accounts = {"ada": User("ada@shop.example", actions=True), "bob": User("bob@shop.example", payloads=True)}
    browser = browser_of(database.dsn, accounts)
    assert (await browser.get("/seapost/deliveries")).headers["location"] == "/sign-in"
    for name, expected in {"eve": (403, False, 403), "bob": (200, True, 403), "ada": (200, False, 200)}.items():
        browser.cookies.set("account", name)
        page, preview = await browser.get("/seapost/deliveries"), await browser.get(RETIRE)
        assert (page.status_code, "private" in page.text, preview.status_code) == expected, name
        assert ("Log out" in page.text, {one[:9] for one in links(page)}) == (False, {"/seapost/"})
    form, ada = fields(preview) | {"case": "a test order"}, accounts["ada"]
    accounts["ada"] = User(ada.name)
    assert ((await browser.post(ACTION, data=form)).status_code, statuses()) == (403, ["pending"] * 3)
    accounts["ada"] = ada
    assert "3 of 3 retired." in (await browser.post(ACTION, data=form, follow_redirects=True)).text
    records = (await Operator(database.dsn).audit_log()).items
    assert {one.actor for one in records if one.action.startswith("redelivery.")} == {ada.name}
    assert statuses() == ["retired"] * 3


async def test_a_form_that_met_an_outage_works_afterwards(database, statuses):
    """The database is gone before the action begins."""
    with Proxy.before_database(database.dsn) as proxy:
        browser = browser_of(proxy.dsn(database.dsn), {"ada": User("ada", actions=True)})
        browser.cookies.set("account", "ada")
        form = fields(await browser.get(RETIRE)) | {"case": "a test order"}
        proxy.is_refusing = True
        page = await browser.post(ACTION, data=form)
        assert (page.status_code, "The database is unavailable" in page.text) == (503, True)
        assert statuses() == ["pending"] * 3
        proxy.is_refusing = False
        assert "3 of 3 retired." in (await browser.post(ACTION, data=form, follow_redirects=True)).text
    assert statuses() == ["retired"] * 3


@pytest.mark.scenario
async def test_an_outage_in_the_middle_of_an_action_claims_no_outcome(database, statuses):
    """The connection is lost while its statement waits for a lock. A new preview finishes what is left."""
    with Proxy.before_database(database.dsn) as proxy, database.connect(autocommit=True) as holder:
        browser = browser_of(proxy.dsn(database.dsn), {"ada": User("ada", actions=True)})
        browser.cookies.set("account", "ada")
        form = fields(await browser.get(RETIRE)) | {"case": "a test order"}
        holder.execute("select pg_advisory_lock(hashtextextended('seapost.redelivery', 0))")
        posting = asyncio.create_task(browser.post(ACTION, data=form))
        [waiting] = await eventually_async(lambda: backends(holder, "wait_event = 'advisory'"))
        proxy.is_refusing = True
        holder.execute("select pg_terminate_backend(%s)", (waiting,))
        page = await posting
        assert (page.status_code, IN_DOUBT in visible(page.text), "hx-get" in page.text) == (503, True, False)
        holder.execute("select pg_advisory_unlock_all()")
        proxy.is_refusing = False
        assert statuses() == ["pending"] * 3
        form = fields(await browser.get(RETIRE)) | {"case": "a test order"}
        assert "3 of 3 retired." in (await browser.post(ACTION, data=form, follow_redirects=True)).text
    assert statuses() == ["retired"] * 3
