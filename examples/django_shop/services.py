"""Sign-ups and orders: each in one `transaction.atomic`, together with its event."""
# pyright: basic, reportAttributeAccessIssue=false, reportGeneralTypeIssues=false, reportArgumentType=false
# Django has no types of its own.

from uuid import UUID

from django.db import transaction

from examples.django_shop.models import Customer, Order
from examples.django_shop.outbox import OrderPlaced, SignedUp
from seapost.adapters.django import append


def sign_up(email: str) -> None:
    """Store a customer. The worker sends the welcome mail, and retries while the mail server is down."""
    with transaction.atomic():
        customer = Customer.objects.create(email=email)
        append(SignedUp(customer_id=customer.pk))


def place_order(order_id: str, cents: int) -> UUID:
    """Store an order and its event; return the event's id.

    Raises:
        IntegrityError: the order exists already; nothing is stored.
    """
    with transaction.atomic():
        order = Order.objects.create(id=order_id, cents=cents)
        return append(OrderPlaced(order_id=order_id, cents=cents), key=order_id, revision=order.revision)
