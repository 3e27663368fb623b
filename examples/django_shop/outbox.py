"""The events and their routes."""

import seapost


class SignedUp(seapost.Event, type="customer.signed_up@1"):
    """A customer has signed up. The address stays in their row, where it can be deleted."""

    customer_id: int


class OrderPlaced(seapost.Event, type="order.placed@1", producer="django-shop", aggregate="order"):
    """A customer has ordered."""

    order_id: str
    cents: int


application = seapost.Application("django-shop")
application.route(SignedUp, "welcome")
application.route(OrderPlaced, "billing")
