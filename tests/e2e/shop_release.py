"""The source of one release of a shop, with placeholders for its projection versions and declared events."""

RELEASE = """
import seapost

class Paid(seapost.Event, type="order.paid@1", producer="shop", aggregate="order"):
    cents: int

class Refunded(seapost.Event, type="order.refunded@1", producer="shop", aggregate="order"):
    cents: int

class PaidEuros(seapost.Event, type="order.paid@2", producer="shop", aggregate="order"):
    euros: int

def version(number, *events):
    table = f"public.sales_{{number}}"
    sales = seapost.Projection(
        "sales", number, tables=(table,), migration=f"create table {{table}} (id text, cents int)"
    )
    def add(transaction, event, context):
        cents = event.cents if isinstance(event, Paid) else -event.cents
        transaction.execute(f"insert into {{table}} values (%s, %s)", (context.received.aggregate.id, cents))
    for event in events:
        if event is PaidEuros:
            sales.inbox.upcaster(PaidEuros, Paid)(lambda other: Paid(cents=other.euros * 100))
        else:
            sales.on(event)(add)
    return sales, events

versions = [{versions}]
sales, events = versions[-1]
served = [one.inbox for one, _ in versions]
application = seapost.Application("shop")
for event in (Paid, Refunded, {declared}):
    application.event(event)
for event in events:
    application.route(event, sales)
"""
