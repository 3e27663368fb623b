"""The example of the README, run as it stands and carried all the way to the receipt."""

import re
from pathlib import Path
from typing import Any, Final

import pytest

import seapost
from seapost.runtime import Worker, apply_routes, load_settings
from tests.kit.database import DatabaseServer, TestDatabase
from tests.kit.documents import ROOT, PageRun, blocks_of
from tests.kit.eventually import eventually_async

README: Final = ROOT / "README.md"
LINES_MAX: Final = 30


def _example() -> str:
    blocks = re.findall(
        r"^```python\n(# app\.py.*?)^```$", README.read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL
    )
    assert len(blocks) == 1, "the README has one example of an event"
    return str(blocks[0])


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
    code = [line for line in _example().splitlines() if line.strip()]
    assert len(code) <= LINES_MAX


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_the_task_runs_as_printed(folder: Path) -> None:
    """In an empty folder, its two commands end with the line that the page announces."""
    with PageRun(README, folder) as run:
        run.run()


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_the_event_runs_the_same_way(folder: Path) -> None:
    """With the task's two commands, for the event's file."""
    page = folder / "README.md"
    text = f"<!-- file: app.py -->\n```python\n{_example()}```\n" + README.read_text(encoding="utf-8")
    text = re.sub(r"(dev|python) jobs\.py", r"\1 app.py", text)
    page.write_text(re.sub(r"prints: .* -->", "prints: billing: delivered -->", text), encoding="utf-8")
    with PageRun(page, folder) as run:
        run.run()


def test_the_package_description_has_the_readmes_task() -> None:
    """So one run covers both."""
    ours, theirs = ([(one.order, one.text) for one in blocks_of(page)] for page in (README, ROOT / "PACKAGE.md"))
    assert ours == theirs != []


@pytest.mark.req("GEN-16", "APP-04")
async def test_the_example_delivers(database_server: DatabaseServer, database: TestDatabase) -> None:
    """The order of the README is billed once in another database, and acknowledged with the receipt of the consumer."""
    consumer = database_server.create(database.guards)
    try:
        producing, receiving = database.connect(autocommit=True), consumer.connect(autocommit=True)
        receiving.execute("create table public.invoices (order_id int, cents int)")
        names: dict[str, Any] = {"__name__": "app"}
        exec(compile(_example(), str(README), "exec", dont_inherit=True), names)  # noqa: S102 - our own page
        apply_routes(
            names["shop"],
            settings=load_settings({"database": {"dsn": database.dsn}, "consumer": {"dsn": consumer.dsn}}),
        )
        with database.connect() as connection:
            seapost.append(connection, names["OrderPlaced"](order_id=17, cents=1990))
        await _deliver(database, consumer, names["billing"])

        assert receiving.execute("select * from invoices").fetchall() == [(17, 1990)]
        ours = producing.execute("select ack_receipt_key, ack_receipt_digest from seapost.outbox_deliveries").fetchall()
        theirs = receiving.execute("select receipt_ref, receipt_digest from seapost.inbox_receipts").fetchall()
        assert ours == theirs
        database.assert_places()
    finally:
        database_server.drop(consumer)
