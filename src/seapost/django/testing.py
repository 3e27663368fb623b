"""Delivers events inside Django tests."""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

from datetime import timedelta
from typing import Literal

from django.apps import apps
from django.db import connections

from seapost import testing
from seapost.contracts.receipt_registry import merged_receipts
from seapost.django import project
from seapost.inbox.inbox import Inbox
from seapost.model.errors import InvalidSetting
from seapost.testing.databases import is_temporary
from seapost.testing.drain import ATTEMPTS_MAX


def run_until_idle(
    *consumers: Inbox | testing.FakeConsumer,
    attempts_max: int = ATTEMPTS_MAX,
    advance: timedelta | Literal["tick"] | None = None,
) -> testing.Drained:
    """Deliver committed events until none is due. Use it in a `TransactionTestCase`.

    Args:
        consumers: by default the project's inboxes. Other destinations are skipped.
        attempts_max: maximum attempts per delivery in this call.
        advance: first shorten these consumers' delays and retry waits by this much, and append the periodic events
            of that time. `"tick"` advances to the next of those.

    Raises:
        InvalidSetting: Django is not using a test database.
    """
    connection, found = connections[project.options().database], project.discover()
    if connection.in_atomic_block:
        raise RuntimeError("Only committed events are delivered: use TransactionTestCase, outside transaction.atomic.")
    if not uses_test_database():
        raise InvalidSetting(
            f"The database {connection.settings_dict['NAME']!r} is not a test database. Use a TransactionTestCase, for "
            "which Django creates one, or name this database in TEST['NAME'] if it is only for tests."
        )
    return testing.run_until_idle(
        testing.TestDatabase(
            connection.settings_dict["NAME"], project.dsn(), applications={one.name: one for one in found.applications}
        ),
        *(consumers or found.inboxes),
        attempts_max=attempts_max,
        receipts=merged_receipts([one.receipts for one in found.applications]),
        advance=advance,
    )


def uses_test_database() -> bool:
    """False while Django uses the real database, as it does if no selected test asks for a database."""
    settings = connections[project.options().database].settings_dict
    name = settings["NAME"] or ""
    if name == settings["TEST"].get("NAME") or is_temporary(name):
        return True
    if apps.is_installed("seapost.django"):
        return name != (getattr(apps.get_app_config("seapost"), "database_name", name) or "")
    return name.startswith("test_")
