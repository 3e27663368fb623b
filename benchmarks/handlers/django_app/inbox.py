"""The inbox that `seapost_worker` discovers."""

from benchmarks.drain import DESTINATION
from benchmarks.events import Measured
from benchmarks.handlers.django_app.models import store
from seapost import Inbox
from seapost.adapters.django import DjangoTransactions

inbox = Inbox(DESTINATION, transactions=DjangoTransactions())


@inbox.consumer(Measured)
def apply(_connection: object, event: Measured) -> None:
    """Write in the receipt's transaction."""
    store(event.number, event.filler)
