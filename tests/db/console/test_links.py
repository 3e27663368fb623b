"""Every link of the console leads to a page, for each audience, after a day of ordinary work."""

from datetime import UTC, datetime, timedelta

import pytest

import seapost
from seapost.console import Access, create_console
from seapost.runtime import Operator, Selection
from seapost.testing import run_until_idle_async
from tests.kit.console import OrderPlaced, place
from tests.kit.html_pages import crawl, mounted

pytestmark = [pytest.mark.scenario, pytest.mark.req("SEC-18")]


@pytest.fixture
async def day(database):
    """Calls and events that have succeeded, failed, been retried, retired or cancelled, or still wait."""
    jobs, inbox, shop = seapost.Queue(max_attempts=2), seapost.Inbox("billing"), seapost.Application("shop")
    shop.route(OrderPlaced, inbox)

    @jobs.task
    def apologize(customer: str):
        pass

    @jobs.task(keep_result=True, on_failure=apologize)
    def export(customer: str):
        if customer != "private-ann":
            raise KeyError(customer)
        return {"file": "private-report"}

    @inbox.consumer(OrderPlaced)
    def bill(_transaction, event):
        if event.note:
            raise seapost.Reject(event.note)

    database.route(jobs)
    database.route(shop)
    with database.connect() as connection:
        _, retried, retired = (export.enqueue(connection, f"private-{name}") for name in ("ann", "bob", "eve"))
    place(database, "a/b ?#&", note="private-address")
    place(database, "18")
    await run_until_idle_async(database, jobs, inbox)
    redelivery = Operator(database.dsn, actor="ada").redelivery
    for kind, call in {"redeliver": retried, "retire": retired}.items():
        preview = await redelivery.preview(kind, Selection(destination="queue-default", event_ids=[call]))
        await redelivery.run(preview, key=kind, case="incident 7")
    with database.connect() as connection:
        later = datetime.now(UTC) + timedelta(days=1)
        reminders = [seapost.append(connection, OrderPlaced(), not_before=later) for _ in range(2)]
        seapost.cancel(connection, reminders[0])
    await Operator(database.dsn).pause("billing")
    return retired


@pytest.mark.parametrize(("actions", "payloads"), [(False, False), (True, False), (False, True), (True, True)])
async def test_no_link_fails_and_payloads_need_their_permission(database, day, actions, payloads):
    """The links reach each event's page."""
    async with mounted(create_console(database.dsn, access=Access(actions=actions, payloads=payloads))) as client:
        pages = await crawl(client)
    assert f"http://127.0.0.1/ops/events/{day}" in pages
    assert any("private-" in text for text in pages.values()) == payloads
    assert any("/preview" in url for url in pages) == actions
