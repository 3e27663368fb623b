"""The application in the Seapost bundle; `python shop.py KEY...` places orders."""

import os
import sys

import psycopg

import seapost


class OrderPlaced(seapost.Event, type="order.placed@1", aggregate="order"):
    """An order, named after the state in which its delivery is saved."""

    order_id: str
    note: str
    cents: int


application = seapost.Application("shop")
views = seapost.Destination("views", projection=seapost.ProjectionTarget("orders", "1"))
application.route(OrderPlaced, "billing", views)
billing = seapost.Inbox("billing")
orders = seapost.Projection(
    "orders",
    "1",
    consumer="views",
    tables=("public.orders_1",),
    migration="create table public.orders_1 (order_id text primary key, cents int);"
    " grant select, insert, update on public.orders_1 to seapost_consumer",
)


@billing.consumer(OrderPlaced)
def bill(transaction, event):
    """Write an invoice; the table has no key, so a repeated effect shows."""
    if os.environ.get("SHOP_OUTAGE"):
        raise seapost.Reject if event.order_id == "quarantined" else seapost.Retry(after_seconds=20)
    transaction.execute("insert into invoices values (%s, %s, %s)", (event.order_id, event.note, event.cents))


@orders.on_many(OrderPlaced)
def fold(transaction, items):
    """List the orders."""
    for item in items:
        transaction.execute("insert into public.orders_1 values (%s, %s)", (item.event.order_id, item.event.cents))


if __name__ == "__main__":
    with psycopg.connect("user=postgres dbname=outbox") as connection:
        for key in sys.argv[1:]:
            seapost.append(connection, OrderPlaced(order_id=key, note='Zoë\n"€"', cents=1990), key=key, revision=1)
