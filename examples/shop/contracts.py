"""The events and routes that both services share."""

import seapost


class OrderPlaced(seapost.Event, type="order.placed@1", producer="orders", aggregate="order"):
    """A customer has ordered."""

    order_id: str
    customer: str
    cents: int


class OrderCancelled(seapost.Event, type="order.cancelled@1", producer="orders", aggregate="order"):
    """A customer has cancelled an order."""

    order_id: str


application = seapost.Application("orders")
application.route(OrderPlaced, "billing")
application.route(OrderCancelled, "billing")
