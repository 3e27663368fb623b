"""Wiring only: the plugins that every test may use, whose work is in `tests/kit`, and a Ctrl-C that reaches them."""

from __future__ import annotations

import gc
import signal

import pytest

# A shell lets what it starts in the background ignore Ctrl-C, and every process below inherits that.
if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

# Modules and collected tests live until the end, so scanning them for garbage is wasted time.
gc.disable()


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop() -> None:
    """Resume garbage collection, for the objects that the tests create."""
    gc.freeze()
    gc.set_threshold(10_000)
    gc.enable()


pytest_plugins = [
    "tests.kit.database",
    "tests.kit.kernel",
    "tests.oceanway.kit.database",
    "tests.orbit.kit.database",
    "tests.orbit.kit.server",
    "tests.orbit.kit.callers",  # after what it imports: pytest rewrites the asserts of what it loads itself
    "tests.orbit.kit.scene",
    "tests.orbit.kit.schema_histories",
    "tests.orbit.kit.sdk_flavours",
    "tests.kit.pgbouncer",
    "tests.kit.sessions",
    "tests.kit.sql_files",
    "tests.kit.trace",
]
