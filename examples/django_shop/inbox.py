"""The consumers: an effect that sends mail, and a handler that writes in the transaction that holds its receipt."""
# pyright: basic, reportAttributeAccessIssue=false, reportGeneralTypeIssues=false, reportArgumentType=false
# Django has no types of its own.

from django.core.mail import send_mail

import seapost
from examples.django_shop.models import Customer, Invoice
from examples.django_shop.outbox import OrderPlaced, SignedUp
from seapost.adapters.django import DjangoTransactions

welcome = seapost.Inbox("welcome", transactions=DjangoTransactions())
billing = seapost.Inbox("billing", transactions=DjangoTransactions())


@welcome.effect(SignedUp)
def send_welcome(event: SignedUp) -> None:
    """Send the mail, unless the customer has been deleted since."""
    if customer := Customer.objects.filter(pk=event.customer_id).first():
        send_mail("Welcome", "Thank you for signing up.", "shop@example.com", [customer.email])


@billing.consumer(OrderPlaced)
def bill(_: object, event: OrderPlaced) -> None:
    """Write the invoice."""
    Invoice.objects.create(order_id=event.order_id, cents=event.cents)
