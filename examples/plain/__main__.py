"""`python -m examples.plain`: place orders, deliver them to billing, look at the invoices.

An embedded server holds two databases, one for orders and one for billing. The order and its event commit together; the
invoice and its receipt commit together; the dispatcher acknowledges only after verifying the receipt.
"""

import asyncio
import tempfile
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import psycopg

import seapost
from seapost.database import EmbeddedServer
from seapost.runtime import Operator, Settings, Worker, apply_routes, load_settings, migrate

ORDERS: Final = 50
SECONDS_MAX: Final = 30.0


class OrderPlaced(seapost.Event, type="order.placed@1", producer="orders", aggregate="order"):
    """The event that billing consumes."""

    order_id: str
    cents: int


application = seapost.Application("orders")
application.route(OrderPlaced, "billing")

billing = seapost.Inbox("billing")


@billing.consumer(OrderPlaced)
def bill(transaction: psycopg.Connection[Any], event: OrderPlaced) -> None:
    """Write the invoice; the receipt is in the same transaction."""
    transaction.execute("insert into invoices (order_id, cents) values (%s, %s)", (event.order_id, event.cents))


def place_order(connection: psycopg.Connection[Any], order_id: str, cents: int) -> None:
    """Write the order and its event; both commit with the caller's transaction, or neither."""
    connection.execute("insert into orders (id, cents) values (%s, %s)", (order_id, cents))
    seapost.append(connection, OrderPlaced(order_id=order_id, cents=cents), key=order_id, revision=1)


async def deliver(settings: Settings) -> None:
    """Run a worker until the backlog is empty."""
    operator = Operator(settings=settings)
    async with Worker(billing, settings=settings, wait_seconds=None), asyncio.timeout(SECONDS_MAX):
        while any(one.pending or one.leased for one in (await operator.status()).destinations):  # noqa: ASYNC110
            await asyncio.sleep(0.05)


def main() -> None:
    """Place, deliver, compare."""
    with databases() as (orders_dsn, billing_dsn):
        with psycopg.connect(orders_dsn) as connection:
            connection.execute("create table orders (id text primary key, cents int not null)")
        with psycopg.connect(billing_dsn) as connection:
            connection.execute("create table invoices (order_id text primary key, cents int not null)")
        settings = load_settings({"database": {"dsn": orders_dsn}, "consumer": {"dsn": billing_dsn}})
        apply_routes(application, settings=settings)

        for number in range(ORDERS):
            with psycopg.connect(orders_dsn) as connection:
                place_order(connection, f"order-{number}", 100 + number)
        with psycopg.connect(orders_dsn) as connection:
            place_order(connection, "order-regretted", 999)
            connection.rollback()  # the event goes with the order

        asyncio.run(deliver(settings))
        with psycopg.connect(orders_dsn) as one, psycopg.connect(billing_dsn) as other:
            orders = one.execute("select id, cents from orders order by 1").fetchall()
            invoices = other.execute("select order_id, cents from invoices order by 1").fetchall()
            waiting = one.execute("select from seapost.outbox_events where published_at is null").fetchall()
    print(f"orders={len(orders)} invoices={len(invoices)} equal={orders == invoices} unpublished={len(waiting)}")
    if orders != invoices or waiting:
        raise SystemExit(1)


@contextmanager
def databases() -> Generator[tuple[str, str]]:
    """A temporary server with the orders and billing databases."""
    with tempfile.TemporaryDirectory(prefix="seapost-plain-") as directory:
        Path(directory).chmod(0o755)  # as root, the server runs as a user of its own and must get in
        with EmbeddedServer(Path(directory) / "data", durable=False) as server:
            with psycopg.connect(server.dsn(), autocommit=True) as connection:
                connection.execute("create database orders")
                connection.execute("create database billing")
            for name in ("orders", "billing"):
                migrate(server.dsn(name))
            yield server.dsn("orders"), server.dsn("billing")


if __name__ == "__main__":
    main()
