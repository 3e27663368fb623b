"""System checks for mistakes that would otherwise surface as undelivered events."""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from importlib.util import find_spec
from typing import Final

import psycopg
from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.db import connections

from seapost import runtime
from seapost.database.borrowed import SEARCH_PATH
from seapost.database.installer import check_schema
from seapost.django import project
from seapost.model.errors import SchemaMissing, SeapostError

_STATE: Final = f"select {SEARCH_PATH}, to_regnamespace('seapost') is not null"


def check_project(**_: object) -> list[checks.CheckMessage]:
    """Check the settings, routes and inboxes without connecting."""
    try:
        settings = project.settings()
    except (ImproperlyConfigured, SeapostError) as error:
        return [checks.Error(str(error), id="seapost.E001")]
    found = project.discover()
    return [*_duplicates(found), *_routes(found, settings), *_transactions(found), *_driver()]


def _driver() -> Iterator[checks.CheckMessage]:
    if find_spec("psycopg2") is not None:
        yield checks.Warning(
            "psycopg2 is installed, but Django uses psycopg 3, which Seapost requires and Django prefers.",
            hint="Check raw SQL that passes a tuple to IN, and code that imports psycopg2's errors or adapters. "
            "Then uninstall psycopg2, or add this check to SILENCED_SYSTEM_CHECKS.",
            id="seapost.W004",
        )


def _duplicates(found: project.Discovered) -> Iterator[checks.CheckMessage]:
    names = [f"applications are named {one.name!r}" for one in found.applications]
    names += [f"inboxes serve the destination {one.destination!r}" for one in found.inboxes if not one.projection]
    for name, count in Counter(names).items():
        if count > 1:
            yield checks.Error(f"{count} {name}.", hint="Define one and import it elsewhere.", id="seapost.E002")


def _routes(found: project.Discovered, settings: runtime.Settings) -> Iterator[checks.CheckMessage]:
    for route in (route for application in found.applications for route in application if route.mandatory):
        inboxes = [inbox for inbox in found.inboxes if inbox.destination == route.destination]
        routed = f"{route.event_type}@{route.event_schema_version} is routed to {route.destination!r}"
        if not inboxes and route.destination not in settings.destinations:
            hint = "Define the Inbox in an app's inbox.py, or give the destination a URL in seapost.toml."
            yield checks.Warning(f"{routed}, which this project does not serve.", hint=hint, id="seapost.W001")
        elif inboxes and not any((route.event_type, route.event_schema_version) in one.events for one in inboxes):
            yield checks.Error(f"{routed}, whose inbox has no handler for it.", id="seapost.E003")


def _transactions(found: project.Discovered) -> Iterator[checks.CheckMessage]:
    for inbox in found.inboxes:
        if inbox.transactions is None and inbox.projection is None:
            yield checks.Warning(
                f"ORM writes by handlers of the inbox {inbox.name!r} would not commit atomically with the receipt.",
                hint="Pass transactions=DjangoTransactions().",
                id="seapost.W002",
            )


def check_database(*, databases: Sequence[str] | None = None, **_: object) -> list[checks.CheckMessage]:
    """Check the schema. An outdated one is only a warning, because `migrate` runs this check first."""
    connection = connections[project.options().database]
    if connection.alias not in (databases or ()) or connection.vendor != "postgresql":
        return []
    # Django's connection would open its pool, which the processes of `test --parallel` would then inherit.
    with psycopg.connect(project.dsn(), autocommit=True) as own:
        path, is_installed = own.execute(_STATE).fetchall()[0]
        if "seapost" in path:
            message = "The schema seapost is on the search_path, so Django would treat it as its own."
            hint = "Set OPTIONS['options'] to '-c search_path=public' in DATABASES."
            return [checks.Error(message, hint=hint, id="seapost.E004")]
        return _schema(own) if is_installed else []  # Django reports the unapplied migration


def _schema(connection: psycopg.Connection) -> list[checks.CheckMessage]:
    try:
        check_schema(connection)
    except SchemaMissing:
        return [checks.Warning("Seapost's schema is out of date.", hint="Run manage.py migrate.", id="seapost.W003")]
    except (SeapostError, psycopg.errors.InsufficientPrivilege) as error:
        return [checks.Warning(str(error), id="seapost.W003")]
    return []
