"""Test support for applications: temporary databases, in-process delivery, fake consumers and event builders.

Only the fixtures in `seapost.testing.plugin` require pytest.
"""

from seapost.testing.appended import AppendedEvent, appended, assert_appended, refute_appended
from seapost.testing.build import build, received
from seapost.testing.consumer import FakeConsumer
from seapost.testing.databases import DatabaseServer, TestDatabase, serve_databases
from seapost.testing.drain import Drained, run_until_idle, run_until_idle_async
from seapost.testing.transports import transport_checks

__all__ = [
    "AppendedEvent",
    "DatabaseServer",
    "Drained",
    "FakeConsumer",
    "TestDatabase",
    "appended",
    "assert_appended",
    "build",
    "received",
    "refute_appended",
    "run_until_idle",
    "run_until_idle_async",
    "serve_databases",
    "transport_checks",
]
