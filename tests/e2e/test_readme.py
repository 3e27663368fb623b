"""The README's task runs as it stands, and an event gets the guarantee that the README claims."""

from pathlib import Path
from typing import Final

import pytest

import seapost
from seapost.runtime import Worker, apply_routes, load_settings
from tests.kit.database import DatabaseServer, TestDatabase
from tests.kit.documents import ROOT, PageRun, blocks_of
from tests.kit.eventually import eventually_async

README: Final = ROOT / "README.md"
LINES_MAX: Final = 30


class OrderPlaced(seapost.Event, type="order.placed@1"):
    """What the other service bills."""

    order_id: int
    cents: int


async def _deliver(producer: TestDatabase, consumer: TestDatabase, inbox: seapost.Inbox) -> None:
    """Run a dispatcher until the delivery is acknowledged."""
    watching = await producer.connect_async(autocommit=True)

    async def acknowledged() -> bool:
        cursor = await watching.execute("select status from seapost.outbox_deliveries")
        return [row[0] for row in await cursor.fetchall()] == ["acknowledged"]

    settings = load_settings(
        {"database": {"dsn": producer.dsn, "role": "seapost_dispatcher"}, "consumer": {"dsn": consumer.dsn}}
    )
    async with Worker(inbox, settings=settings):
        await eventually_async(acknowledged, what="the acknowledgement")


def test_the_example_is_short() -> None:
    """What a newcomer reads first fits on a screen."""
    code = [line for line in blocks_of(README)[0].text.splitlines() if line.strip()]
    assert len(code) <= LINES_MAX


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_the_task_runs_as_printed(folder: Path) -> None:
    """In an empty folder, its two commands end with the line that the page announces."""
    with PageRun(README, folder) as run:
        run.run()


@pytest.mark.parametrize("page", ["PACKAGE.md", "docs/start/first-task.md"])
def test_another_page_has_the_readmes_task(page: str) -> None:
    """So one run covers both."""
    ours, theirs = ([(one.order, one.text) for one in blocks_of(path)] for path in (README, ROOT / page))
    assert ours == theirs != []


@pytest.mark.req("GEN-16", "APP-04")
async def test_the_example_delivers(database_server: DatabaseServer, database: TestDatabase) -> None:
    """An order is billed once in another database, and acknowledged with the receipt of the consumer."""
    consumer = database_server.create(database.guards)
    try:
        producing, receiving = database.connect(autocommit=True), consumer.connect(autocommit=True)
        receiving.execute("create table public.invoices (order_id int, cents int)")
        shop, billing = seapost.Application("shop"), seapost.Inbox("billing")
        shop.route(OrderPlaced, billing)

        @billing.consumer(OrderPlaced)
        def bill(transaction, event):
            transaction.execute("insert into invoices values (%s, %s)", (event.order_id, event.cents))

        apply_routes(
            shop,
            settings=load_settings({"database": {"dsn": database.dsn}, "consumer": {"dsn": consumer.dsn}}),
        )
        with database.connect() as connection:
            seapost.append(connection, OrderPlaced(order_id=17, cents=1990))
        await _deliver(database, consumer, billing)

        assert receiving.execute("select * from invoices").fetchall() == [(17, 1990)]
        ours = producing.execute("select ack_receipt_key, ack_receipt_digest from seapost.outbox_deliveries").fetchall()
        theirs = receiving.execute("select receipt_ref, receipt_digest from seapost.inbox_receipts").fetchall()
        assert ours == theirs
        database.assert_places()
    finally:
        database_server.drop(consumer)
