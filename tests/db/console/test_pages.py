"""The outbox pages over HTTP."""

import html
import json
import signal
import socket
from uuid import uuid4

import httpx
import pytest

import seapost
from seapost.console import Access, Console, User, create_console, outbox_sections
from seapost.runtime import Operator, Worker, load_settings
from tests.kit.commands import Running
from tests.kit.commands import seapost as command
from tests.kit.console import TOKEN, billing, client, fields, links, place, route
from tests.kit.eventually import eventually_async

MARKUP = "<b>'\"&/?#{{7*7}}"
GROUP = "/deliveries/preview?destination=billing&error=handler_rejected&action=retry"
VIEWS = """
import seapost

class OrderPlaced(seapost.Event, type="order.placed@1", producer="shop", aggregate="order"):
    note: str = ""
    password: str = ""

orders = seapost.Projection("orders", "1", consumer="views", tables=("public.t",), migration="create table public.t ()")

@orders.on(OrderPlaced)
def apply(transaction, event, context):
    int(event.note)
"""


def opened(database, role="seapost_operator", **permissions):
    """A client for a user of the host application, on a console with only this database role."""
    values = {"database": {"dsn": database.dsn, "role": role}, "display": {"masked_fields": ["password"]}}
    access = Access(authenticate=lambda _: User(MARKUP, **permissions))
    return client(create_console(settings=load_settings(values), access=access))


async def reject(database, key, **values):
    """Have a worker quarantine a new order."""
    event_id = place(database, key, **values)
    connection = database.connect(autocommit=True)
    query = "select 1 from seapost.outbox_quarantine where event_id = %s"
    async with Worker(billing(seapost.Reject("private reason")), dsn=database.dsn):
        await eventually_async(lambda: connection.execute(query, [event_id]).fetchone())
    return event_id


async def crawl(browser, start="/"):
    """The text of every page that links lead to."""
    pages, waiting = {}, {start}
    while waiting:
        url = waiting.pop()
        response = await browser.get(url)
        assert response.status_code == 200, (url, response.text[-800:])
        pages[url] = response.text
        waiting |= {link for link in links(response) if "/static/" not in link and "minutes=" not in link} - set(pages)
    return pages


@pytest.mark.scenario
@pytest.mark.req("SEC-17", "SEC-18", "F88")
async def test_every_page_keeps_text_as_text_and_payloads_private(database, tmp_path):
    """All links work, before and after there is data. Only the payloads permission shows one, masked."""
    browser = opened(database, actions=True)
    empty = await crawl(browser)
    assert sorted(empty) == ["/", "/audit", "/deliveries", "/events", "/overview", "/routes"]
    unlisted = [(await browser.get(path)).text for path in ("/projections", "/archives", "/retention")]
    assert all('class="empty"' in text for text in (*empty.values(), *unlisted))
    route(database, "billing")
    await Operator(database.dsn).set_ordered("billing", ordered=True)
    event_id = await reject(database, MARKUP, note=f"private {MARKUP}", password="hunter2")
    place(database, MARKUP, revision=2)
    hold = command(
        "retention", "hold", "--event", str(event_id), "--reason", "private", "--dsn", database.dsn, folder=tmp_path
    )
    assert hold.code == 0
    pages = await crawl(browser)
    assert ("/retention" in pages, "/archives" in pages) == (True, False)
    assert "Blocking event" in pages["/destinations/billing"]
    assert MARKUP in html.unescape(pages[f"/events/{event_id}"].partition("<main")[2])
    assert not [url for url, text in pages.items() if "<b>" in text or "private" in text]
    searches = [text for url, text in pages.items() if url.startswith("/events?")]
    assert sum(str(event_id) in text for text in searches) == 3  # by key, type and correlation
    for query in ("key=18", "type=other", "correlation=other", "until=2020-01-01T00:00", "since=2200-01-01"):
        assert "No matching events" in (await browser.get(f"/events?{query}")).text
    assert (await browser.get(f"/events/{event_id}?payload=1")).status_code == 403
    shown = (await opened(database, payloads=True).get(f"/events/{event_id}?payload=1")).text
    assert "private &lt;b&gt;" in shown
    assert "hunter2" not in shown


@pytest.mark.req("RTY-06", "RTY-07")
async def test_actions_are_audited_and_redelivery_follows_its_preview(database):
    """A repeated form starts one job, which leaves out what was quarantined after the preview."""
    route(database, "billing")
    await reject(database, "1")
    browser, operator = opened(database, actions=True), Operator(database.dsn)
    form = fields(await browser.get(GROUP))
    later = await reject(database, "2")
    assert (await browser.post("/deliveries/action", data=form | {"action": "retire"})).status_code == 400
    auditor = opened(database, "seapost_auditor", actions=True)
    refused = await auditor.post("/pause", data=fields(await auditor.get("/destinations/billing")))
    assert (refused.status_code, "lacks a role" in refused.text) == (403, True)
    for _ in range(2):
        assert (await browser.post("/deliveries/action", data=form | {"case": "INC-1"})).status_code == 303
    [job] = await operator.redelivery.jobs()
    assert (job.started_by, job.case_id, job.processed) == (MARKUP, "INC-1", 1)
    assert [one.event_id for one in (await operator.quarantine()).items] == [later]
    listed = await browser.get("/quarantine/group?destination=billing&reason=handler_rejected", follow_redirects=True)
    assert str(later) in listed.text
    for path, text in (("/pause", ">Resume<"), ("/resume", ">Pause<")):
        assert text in (await browser.post(path, data=form, follow_redirects=True)).text
    assert [one.actor for one in (await operator.audit_log()).items if "pause" in one.action] == [MARKUP]


@pytest.mark.scenario
@pytest.mark.req("SEC-18")
async def test_read_only_sections_page_under_their_base(database):
    """They ignore the user's permissions, and the next page keeps the base and the filter."""
    route(database, "billing")
    events = {f"/core/events/{place(database, revision=number)}" for number in range(1, 52)}
    sections = outbox_sections(Operator(database.dsn), base="/core", group="Core", read_only=True)
    browser = client(Console(sections, access=Access(token=TOKEN, actions=True, payloads=True)))
    seen, following = [], ["/core/events?key=17"]
    while following:
        assert following[0].startswith("/core/events?key=17")
        page = await browser.get(following[0])
        seen += links(page) & events
        following = [link for link in links(page) if "cursor=" in link]
    assert sorted(seen) == sorted(events)
    assert (await browser.get(f"{seen[0]}?payload=1")).status_code == 403
    assert (await browser.post("/core/pause", data=fields(page) | {"destination": "billing"})).status_code == 404


@pytest.mark.req("REF-07")
async def test_an_unusual_exception_class_keeps_its_reference(database):
    """A long name that is not ASCII is adapted to what the database stores."""
    route(database, "billing")
    event_id, operator = place(database), Operator(database.dsn)

    async def failed():
        return (await operator.delivery(event_id, "billing")).delivery.last_error_code

    async with Worker(billing(type("Zähler" * 20, (Exception,), {})()), dsn=database.dsn):
        await eventually_async(failed)
    assert "handler-Z_hlerZ_hler" in (await opened(database).get(f"/events/{event_id}")).text


@pytest.mark.req("SEC-17")
async def test_an_unfinished_rebuild_shows_its_progress(database, tmp_path):
    """The total is known before the end. The exception that stalled it needs the payloads permission."""
    route(database, "billing")
    for revision, note in enumerate(("1", "2", "private"), 1):
        place(database, revision=revision, note=note)
    (tmp_path / "views.py").write_text(VIEWS)
    env = {"SEAPOST_DATABASE_DSN": database.dsn}
    registered = command("projection", "register", "views:orders", folder=tmp_path, env=env)
    assert registered.code == 0, registered.stderr
    command(
        "projection",
        "rebuild",
        "views:orders",
        folder=tmp_path,
        env=env | {"SEAPOST_DATABASE_ROLE": "seapost_consumer"},
    )
    for payloads in (False, True):
        page = await opened(database, payloads=payloads).get(
            "/projections/version?database=database&name=orders&version=1"
        )
        assert "2 of 3" in page.text
        assert ("private" in page.text) is payloads


@pytest.mark.scenario
async def test_error_pages(database, empty_database):
    """Each says what is wrong."""
    browser = opened(database)
    lists = ("/events?", "/audit?", "/archives?", "/retention?", "/routes?", "/deliveries?")
    for url, status, text in (
        *((f"{path}cursor=bad", 400, "cursor: ") for path in lists),
        ("/events?id=17", 400, "id: must be a UUID"),
        ("/events?since=yesterday", 400, "since: must be a timestamp"),
        ("/events?key=%00", 400, "key: must have"),
        ("/deliveries?state=stuck", 400, "state: must be"),
        ("/deliveries?destination=other", 400, "destination: no registered route"),
        ("/deliveries/preview?destination=other&action=drop", 400, "action: must be"),
        ("/?minutes=0", 400, "minutes: must be one of"),
        (f"/events?id={uuid4()}", 404, "no event"),
        ("/destinations/other", 404, "no destination other"),
        ("/routes?version=other", 404, "Not found"),
        ("/projections/version?database=x&name=y&version=z", 404, "not registered"),
    ):
        response = await browser.get(url, follow_redirects=True)
        assert (response.status_code, text in response.text) == (status, True), url
    assert "is not migrated" in (await opened(empty_database).get("/")).text
    assert "lacks a role" in (await opened(database, "seapost_producer").get("/")).text
    assert "no_such_role" in (await opened(database, "no_such_role").get("/")).text
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        dsn = f"postgresql://li:hunter2@127.0.0.1:{closed.getsockname()[1]}/shop"
        response = await client(create_console(dsn, access=Access(token=TOKEN))).get("/")
    assert (response.status_code, "The database is unavailable" in response.text) == (503, True)
    assert "hunter2" not in response.text


@pytest.mark.req("SEC-17", "F88")
def test_the_command(database, tmp_path):
    """It listens on loopback, logs payload reads, never prints a configured token and stops on SIGTERM."""
    route(database, "billing")
    event_id = place(database)
    env = {"SEAPOST_DATABASE_DSN": database.dsn, "SEAPOST_CONSOLE_TOKEN": TOKEN}
    with Running("console", "--port=0", "--json", "--allow-payloads", "--actor=li", folder=tmp_path, env=env) as server:
        url = json.loads(server.printed(bool))["url"]
        assert url.startswith("http://127.0.0.1:")
        headers = {"authorization": f"Bearer {TOKEN}"}
        page = httpx.get(f"{url}events/{event_id}?payload=1", headers=headers, trust_env=False, timeout=60)
        assert "Read-only, payloads" in page.text
        record = server.logged("console.payload_viewed")
        server.signal(signal.SIGTERM)
        done = server.finish()
    assert (done.code, record["actor"], record["event_id"]) == (0, "li", str(event_id))
    assert TOKEN not in done.stdout + done.stderr
