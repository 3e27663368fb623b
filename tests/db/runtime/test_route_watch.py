"""Workers and receivers compare their code with the routes, and stay ready."""

import seapost
from seapost import runtime
from tests.kit.consumer import Ordered, Paid
from tests.kit.eventually import eventually_async


async def test_a_worker_and_a_receiver_report_their_differences(database):
    """The release adds a route and a handler, and nothing applies it."""
    shop, stock, mail = seapost.Application("shop"), seapost.Inbox("stock"), seapost.Inbox("mail")
    shop.route(Ordered, "stock")
    shop.event(Paid)
    runtime.apply_routes(shop, database.dsn)
    shop.route(Ordered, "billing")
    stock.consumer(Ordered)(lambda _transaction, _event: None)
    mail.consumer(Paid)(lambda _transaction, _event: None)
    values = {"database": {"dsn": database.dsn}, "receiver": {"unauthenticated": True}}
    settings = runtime.load_settings(values, environment={})

    async def are_reported():
        found = (await runtime.Operator(database.dsn).status()).route_differences
        return [(one.kind, one.destination) for one in found] == [("unapplied", "billing"), ("unrouted", "mail")]

    async with runtime.Worker(shop, stock, settings=settings) as worker, runtime.Receiver(mail, settings=settings):
        await eventually_async(are_reported)
        await eventually_async(lambda: not worker.problems())
