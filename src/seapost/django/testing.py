"""Delivers events inside Django tests."""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

from datetime import timedelta

from django.db import connections

from seapost import testing
from seapost.contracts.receipt_registry import merged_receipts
from seapost.django import project
from seapost.inbox.inbox import Inbox
from seapost.testing.drain import ATTEMPTS_MAX


def run_until_idle(
    *consumers: Inbox | testing.FakeConsumer, attempts_max: int = ATTEMPTS_MAX, advance: timedelta | None = None
) -> testing.Drained:
    """Deliver committed events until none is due. Use it in a `TransactionTestCase`.

    Args:
        consumers: by default the project's inboxes. Other destinations are skipped.
        attempts_max: maximum attempts per delivery in this call.
        advance: first shorten these consumers' delays and retry waits by this much.
    """
    connection, found = connections[project.options().database], project.discover()
    if connection.in_atomic_block:
        raise RuntimeError("Only committed events are delivered: use TransactionTestCase, outside transaction.atomic.")
    return testing.run_until_idle(
        testing.TestDatabase(connection.settings_dict["NAME"], project.dsn()),
        *(consumers or found.inboxes),
        attempts_max=attempts_max,
        receipts=merged_receipts([one.receipts for one in found.applications]),
        set_roles=False,
        advance=advance,
    )
