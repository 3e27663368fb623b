"""Real workers stage each incident, and its cause is at most three clicks from the overview."""

import base64
import re
import socket

import pytest

import seapost
from seapost.console import Access, create_console
from seapost.console.serving import serving_in_background
from seapost.runtime import Operator, Worker, load_settings
from seapost.telemetry.error_details import showing_details
from tests.kit.console import TOKEN, OrderPlaced, billing, place, route
from tests.kit.eventually import eventually_async

expect = pytest.importorskip("playwright.async_api").expect
pytestmark = pytest.mark.req("SEC-18")


@pytest.fixture
def link(database):
    """The login link of a console under a path prefix."""
    app = create_console(database.dsn, access=Access(token=TOKEN, actor="operator", actions=True), prefix="/ops")
    with serving_in_background(app) as url:
        yield f"{url}login?token={TOKEN}"


async def shows(page, text):
    """Wait until the page's content includes the text."""
    await expect(page.get_by_role("main")).to_contain_text(text, use_inner_text=True)


async def follow(page, *names):
    """Click at most three links."""
    assert len(names) <= 3
    for name in names:
        async with page.expect_navigation():
            await page.get_by_role("main").get_by_role("link", name=name).click()


async def attempted(database, event_id, outcome):
    """Wait for an attempt with this outcome, and return it."""

    async def found():
        details = await Operator(database.dsn).delivery(event_id, "billing")
        return next((one for one in details.attempts if one.outcome == outcome), None)

    return await eventually_async(found, deadline_seconds=60)


async def diagnosed(database, code):
    """Wait for the heartbeat that leads to this diagnosis, which saves waiting for a refresh as well."""

    async def found():
        return (await Operator(database.dsn).status()).diagnoses["billing"].code == code

    await eventually_async(found, deadline_seconds=60)


def settings(database, **destination):
    """Settings under which a failed delivery stays in backoff for the whole test."""
    backoff = {f"backoff_{name}_seconds": 300 for name in ("min", "base", "max")}
    return load_settings({"database": {"dsn": database.dsn}, "destinations": {"billing": backoff | destination}})


async def test_consumer_down(database, link, page):
    """The overview reports the open breaker and links to the failed call."""
    route(database, seapost.Destination("billing", webhook=True))
    event_id = place(database)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        down = settings(
            database,
            url=f"http://127.0.0.1:{closed.getsockname()[1]}",
            webhook_secrets=["whsec_" + base64.b64encode(bytes(range(32))).decode()],
            allow_networks=["127.0.0.1"],
            breaker_failures=1,
            breaker_open_seconds=300,
        )
        async with Worker(settings=down):
            await attempted(database, event_id, "retryable")
            await diagnosed(database, "breaker_open")
            await page.goto(link)
            await shows(page, "Requests to the consumer keep failing")
            await follow(page, "Show attempts")
            await shows(page, "could not connect to the consumer")
            assert "handler" not in await page.content()


async def test_failing_handler(database, link, page, capsys):
    """The attempt shows the exception's class and log reference, but not its message."""
    route(database, "billing")
    event_id = place(database)
    async with Worker(billing(ValueError("no tax rate")), settings=settings(database)):
        attempt = await attempted(database, event_id, "retryable")
        await page.goto(link)
        await shows(page, "backing off")
        await follow(page, "Show attempts")
        await shows(page, "The handler raised ValueError")
        await shows(page, attempt.sanitized_error_ref)
        assert not re.search("no tax rate|could not connect", await page.content())
    assert re.search(f"ValueError.*{attempt.sanitized_error_ref}", capsys.readouterr().err)


async def test_three_failures_can_be_told_apart(database, page):
    """With the payloads permission, on a laptop and a phone, and next to a long key."""
    errors = {"no billing address": seapost.Reject("no billing address"), "KeyError: 'vat_id'": KeyError("vat_id")}
    errors["ValueError: no tax rate"] = ValueError("no tax rate")
    inbox = seapost.Inbox("billing")

    @inbox.consumer(OrderPlaced)
    def bill(_transaction, event):
        raise errors[event.note]

    route(database, "billing")
    ids = [place(database, str(number) * 120, note=note) for number, note in enumerate(errors)]
    with showing_details():
        async with Worker(inbox, settings=settings(database)):
            for event_id, outcome in zip(ids, ("non_retryable", "retryable", "retryable"), strict=True):
                await attempted(database, event_id, outcome)
    access = Access(token=TOKEN, actor="operator", actions=True, payloads=True)
    with serving_in_background(create_console(database.dsn, access=access)) as url:
        await page.goto(f"{url}login?token={TOKEN}&next=/deliveries?destination=billing")
        for width in (1280, 1024, 360):
            await page.set_viewport_size({"width": width, "height": 740})
            if width != 1024:  # there the last columns scroll
                assert await page.locator(".scroll").last.evaluate("table => table.scrollWidth == table.clientWidth")
            for event_id, text in zip(ids, errors, strict=True):
                box = await page.get_by_role("row").filter(has_text=str(event_id)).get_by_text(text).last.bounding_box()
                assert box["x"] + box["width"] <= width
        await page.goto(f"{url}events/{ids[1]}")
        await expect(page.get_by_text("KeyError: 'vat_id' at tests/browser/test_incidents.py:")).to_be_in_viewport()
        await shows(page, "raise errors[event.note]")


async def test_no_dispatcher(database, link, page):
    """An open overview notices that the dispatcher has stopped, and keeps the keyboard focus."""
    route(database, "billing")
    destination = page.get_by_role("link", name="billing")
    async with Worker(billing(), dsn=database.dsn):
        await attempted(database, place(database), "acknowledged")
        await page.goto(link)
        await shows(page, re.compile(r"Live workers\s+1"))
        await destination.focus()
    place(database, "18")
    await shows(page, re.compile(r"no dispatcher.*Backlog\s+1\s", re.DOTALL))
    await expect(destination).to_be_focused()
    await follow(page, "billing")
    await shows(page, "No dispatcher is running")


@pytest.mark.req("RTY-07")
async def test_quarantine_and_redelivery(database, link, page):
    """The operator previews the group and redelivers it; the receipt verifies and the audit log has the job."""
    route(database, "billing")
    event_id = place(database)
    async with Worker(billing(seapost.Reject("unknown customer")), dsn=database.dsn):
        await attempted(database, event_id, "non_retryable")
    await page.goto(link)
    await follow(page, "Quarantined")
    await shows(page, "The handler rejected the event")
    await page.get_by_label("Task or event type").fill("order.placed")
    await page.get_by_role("button", name="Retire…").click()
    await shows(page, "the task or event type order.placed")
    await page.get_by_role("link", name="Cancel").click()
    await page.get_by_label(f"Select {event_id}").check()
    await page.get_by_role("button", name="Retry…").click()
    await shows(page, re.compile(r"order.placed@1\s+1\s+quarantined"))
    await page.get_by_label("Reason").fill("INC-7")
    await page.get_by_role("button", name="Retry 1 delivery").click()
    await shows(
        page, re.compile(r"1 of 1 queued for another attempt\..*No matching deliveries.*INC-7\s+operator", re.DOTALL)
    )
    async with Worker(billing(), dsn=database.dsn):
        await attempted(database, event_id, "acknowledged")
    await page.get_by_role("link", name="Audit log").click()
    await shows(page, re.compile(r"operator\s+redelivery.start\s+billing"))
    await page.goto(f"{link}&next=/events/{event_id}")
    await shows(page, "Receipt verified")


async def test_projection_gap(database, link, page):
    """The projection's page names the key and its missing revision."""
    orders = seapost.Projection(
        "orders", "1", consumer="billing", tables=("public.orders",), migration="create table public.orders (id text)"
    )

    @orders.on(OrderPlaced)
    def apply(transaction, _event, _context):
        transaction.execute("insert into public.orders values ('17')")

    with database.connect() as connection:
        orders.register(connection, actor="operator")
    route(database, seapost.Destination("billing", projection=seapost.ProjectionTarget("orders", "1")))
    async with Worker(orders.inbox, settings=settings(database)):
        await attempted(database, place(database, revision=1), "acknowledged")
        await attempted(database, place(database, revision=3), "retryable")
        await page.goto(link)
        await follow(page, "Show gaps", "orders")
        await shows(page, re.compile(r"order/17\s+revision 2\s+revision 3"))


async def test_phone_keyboard_theme_and_lost_connection(database, link, page):
    """Long keys do not widen a page, search needs no mouse, the theme persists, and stale data is marked."""
    route(database, "billing")
    event_id = place(database, "k" * 120)
    await page.set_viewport_size({"width": 360, "height": 740})
    for path in ("/", "/deliveries", f"/events/{event_id}", "/events"):
        await page.goto(f"{link}&next={path}")
        assert await page.evaluate("document.documentElement.scrollWidth") <= 360
    await page.get_by_label("Switch between light and dark").press("Enter")
    async with page.expect_navigation():
        await page.keyboard.type(f"/{event_id}\n")
    await shows(page, "No attempts")
    await expect(page.locator("html")).to_have_css("color-scheme", "dark")
    await page.context.set_offline(True)
    await page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
    await shows(page, "could not be refreshed")
