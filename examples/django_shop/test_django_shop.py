"""The project's own tests, for `manage.py test`."""
# pyright: basic, reportAttributeAccessIssue=false, reportArgumentType=false
# Django has no types of its own.

from contextlib import suppress

from django.core import mail
from django.db import connection, transaction
from django.test import TestCase, TransactionTestCase

from examples.django_shop.models import Invoice
from examples.django_shop.outbox import OrderPlaced
from examples.django_shop.services import place_order, sign_up
from seapost.adapters.django import append
from seapost.django.testing import run_until_idle
from seapost.testing import assert_appended, refute_appended


class SignUpTests(TestCase):
    """Handlers run inside the test's transaction, and are rolled back with it."""

    def test_a_new_customer_gets_one_mail(self) -> None:
        """`run_until_idle` does what the worker would."""
        sign_up("ada@example.com")
        run_until_idle()
        assert [message.to for message in mail.outbox] == [["ada@example.com"]]


class OrderTests(TestCase):
    """Appends roll back with each test."""

    def test_an_order_appends_its_event(self) -> None:
        """The event is routed to billing."""
        place_order("order-1", 1990)
        assert_appended(connection, OrderPlaced, key="order-1", cents=1990, to={"billing"})

    def test_a_rolled_back_order_appends_nothing(self) -> None:
        """An exception after the append discards the event."""
        with suppress(RuntimeError), transaction.atomic():
            place_order("order-1", 1990)
            raise RuntimeError
        refute_appended(connection, OrderPlaced)


class BillingTests(TransactionTestCase):
    """Here handlers commit, in threads of their own. Each test starts with an empty outbox."""

    def test_a_failing_handler_leaves_the_delivery_pending(self) -> None:
        """The database rejects a negative invoice."""
        with transaction.atomic():
            append(OrderPlaced(order_id="order-1", cents=-1), key="order-1", revision=1)
        assert run_until_idle().waiting == 1
        assert not Invoice.objects.exists()

    def test_an_order_becomes_one_invoice(self) -> None:
        """The real inbox handles the event."""
        place_order("order-1", 300)
        assert run_until_idle().acknowledged == 1
        assert list(Invoice.objects.values_list("order_id", "cents")) == [("order-1", 300)]
