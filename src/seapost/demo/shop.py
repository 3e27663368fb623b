"""The demo's application. Each process runs this module with its role as the first argument."""

import sys
import time
from typing import Any, Final

import psycopg

from seapost.contracts.events import Event
from seapost.inbox.inbox import Inbox
from seapost.outbox.append import append
from seapost.outbox.application import Application
from seapost.runtime.databases import connect
from seapost.runtime.workers.worker import Worker

SALE_SECONDS: Final = 6.0
ORDERS_TABLE: Final = "create table orders (id int primary key, cents int not null)"
INVOICES_TABLE: Final = "create table invoices (order_id int not null, cents int not null)"
"""Without a unique key, so that a duplicate would show."""


class OrderPlaced(Event, type="order.placed@1", producer="shop"):
    """An order to bill."""

    order_id: int
    cents: int


shop = Application("shop")
shop.route(OrderPlaced, "billing")
billing = Inbox("billing")


@billing.consumer(OrderPlaced)
def bill(transaction: psycopg.Connection[Any], event: OrderPlaced) -> None:
    """Write the invoice."""
    transaction.execute("insert into invoices values (%s, %s)", (event.order_id, event.cents))


def produce(orders: int) -> None:
    """Place the remaining orders at an even pace, one transaction each."""
    with connect() as connection:
        [(placed,)] = connection.execute("select coalesce(max(id), 0) from orders")
        started = time.monotonic()
        for number in range(placed + 1, orders + 1):
            cents = 100 + number * 37 % 9_900
            if connection.execute(
                "insert into orders values (%s, %s) on conflict do nothing", (number, cents)
            ).rowcount:
                append(connection, OrderPlaced(order_id=number, cents=cents))
            connection.commit()
            time.sleep(max(0.0, started + (number - placed) * SALE_SECONDS / orders - time.monotonic()))


if __name__ == "__main__":
    if sys.argv[1] == "producer":
        produce(int(sys.argv[2]))
    else:
        Worker(billing).run()
