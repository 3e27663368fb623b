"""The console counts tasks by name, shows and searches their arguments, and acts on what it has found."""

import html
import re

import pytest

import seapost
from seapost.console import Access, create_console
from seapost.testing import run_until_idle_async
from tests.kit.console import TOKEN, client, fields

pytestmark = pytest.mark.req("RTY-07")

QUEUE = {"destination": "queue-default"}


@pytest.fixture
async def calls(database):
    """The IDs of two failed mails, a failed charge and a waiting mail."""
    jobs = seapost.Queue(max_attempts=1)

    @jobs.task
    def welcome(address: str, token: str):
        raise ValueError(address, len(token))

    @jobs.task
    def charge(address: str):  # noqa: ARG001 - its exception has no message
        raise ValueError

    database.route(jobs)
    with database.connect() as connection:
        found = [welcome.enqueue(connection, one, "hunter2") for one in ("ada@example.com", "<b>@example.com")]
        found.append(charge.enqueue(connection, "ada@example.com"))
    await run_until_idle_async(database, jobs)
    with database.connect() as connection:
        return [*map(str, found), str(welcome.enqueue(connection, "eve@example.com", "hunter2"))]


def console(database, **permissions):
    """A client with these permissions."""
    return client(create_console(database.dsn, access=Access(token=TOKEN, **permissions)))


def listed(page):
    """The IDs of a page's rows."""
    return re.findall(r'<small class="id">([0-9a-f-]{36})<', page.text)


def words(page):
    """A page without its markup."""
    return html.unescape(re.sub(r"<[^>]+>", "", page.text))


@pytest.mark.scenario
async def test_an_action_takes_only_what_the_search_found(database, calls):
    """With or without ticked rows. A masked value is neither shown nor found."""
    browser = console(database, actions=True, payloads=True)
    page = await browser.get("/deliveries")
    assert 'welcome(address="ada@example.com", token="***")' in words(page)
    assert ("hunter2" in page.text, "<b>" in page.text) == (False, False)
    assert listed(await browser.get("/deliveries", params={"q": "hunter2"})) == []
    page = await browser.get("/deliveries", params={"q": "address=ada@example.com", "type": "welcome"})
    assert listed(page) == calls[:1]
    form = {"target": fields(page)["target"], "q": "address=ada@example.com", "type": "welcome", "action": "retire"}
    for ticked in {}, {"event": calls[0]}:
        preview = await browser.get("/deliveries/preview", params=form | ticked)
        assert (fields(preview)["events"], "<code>welcome</code>" in preview.text) == (calls[0], True)
        assert ticked or "with the task or event type welcome and the search address=ada@example.com." in words(preview)
    done = await browser.post("/deliveries/action", data=fields(preview) | {"case": "mistake"})
    back = "/deliveries?destination=queue-default&type=welcome&q=address%3Dada%40example.com"
    assert (done.headers["location"], f'href="{html.escape(back)}">Cancel' in preview.text) == (back, True)
    assert listed(await browser.get("/deliveries")) == calls[1:]
    assert "charge(\n" in words(await browser.get(f"/events/{calls[2]}?payload=1"))


@pytest.mark.usefixtures("calls")
async def test_an_action_uses_what_is_typed_and_warns_without_it(database):
    """The buttons and the ticks submit the filter's own form."""
    browser = console(database, actions=True)
    page = (await browser.get("/deliveries")).text
    assert '<form id="filter"' in page
    assert re.findall(r'form="filter"[^>]* name="(\w+)"', page) == ["target", *["action"] * 2, *["event"] * 4]
    form = {"destination": "", "target": "queue-default", "action": "retire"}
    whole = words(await browser.get("/deliveries/preview", params=form))
    assert ("with no filter or search." in whole, "covers 2 different tasks" in whole) == (True, True)
    typed = words(await browser.get("/deliveries/preview", params=form | {"type": "welcome"}))
    assert ("Retire 3 deliveries" in typed, "different tasks" in typed) == (True, False)


async def test_a_retirement_explains_those_that_ran_meanwhile(database):
    """Between the preview and its confirmation."""
    jobs, browser = seapost.Queue(), console(database, actions=True)
    task = jobs.task(name="news")(lambda: None)
    database.route(jobs)
    with database.connect() as connection:
        task.enqueue(connection)
    form = fields(await browser.get("/deliveries/preview", params=QUEUE | {"action": "retire"}))
    await run_until_idle_async(database, jobs)
    done = await browser.post("/deliveries/action", data=form | {"case": "mistake"}, follow_redirects=True)
    assert "0 of 1 retired. 1 already finished.<" in done.text


async def test_arguments_need_the_payloads_permission(database, calls):
    """A match would confirm a guessed value."""
    browser = console(database, actions=True)
    for path in "/deliveries", "/events":
        page = await browser.get(path, params={"type": "charge"})
        assert (listed(page), "ada@" in page.text, 'name="q"' in page.text) == (calls[2:3], False, False)
    for path in "/deliveries", "/deliveries/preview":
        assert (await browser.get(path, params=QUEUE | {"q": "ada", "action": "retire"})).status_code == 403


@pytest.mark.usefixtures("calls")
async def test_a_name_that_selects_nothing_leads_to_those_that_do(database):
    """In both lists."""
    browser = console(database)
    for path in "/deliveries", "/events":
        assert "deliveries are welcome (3), charge (1)." in words(await browser.get(path, params={"type": "welcom"}))


async def test_a_stored_traceback_needs_no_advice_to_store_it(database, calls):
    """Also if the exception has no message, or the user may not read it."""
    for payloads in True, False:
        text = words(await console(database, payloads=payloads).get(f"/events/{calls[2]}"))
        assert ("ValueError" in text, "log.error_details" in text) == (True, False)
