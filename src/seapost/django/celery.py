"""Stores Celery's tasks with the transaction. `Relay` keeps the broker and its workers; `Transport` replaces both."""

from seapost.django._celery.relay import Relay
from seapost.django._celery.transport import Transport

__all__ = ["Relay", "Transport"]
