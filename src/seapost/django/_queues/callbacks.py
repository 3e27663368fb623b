"""Runs commit callbacks in a test that never commits."""
# pyright: basic
# Django has no types of its own.

from collections.abc import Generator
from contextlib import ExitStack, contextmanager
from typing import Any

from django.db import connections
from django.test import TestCase


@contextmanager
def running_callbacks() -> Generator[None]:
    """After the block, run its commit callbacks, which Django would never do in a `TestCase`."""
    with ExitStack() as stack:
        for one in connections.all(initialized_only=True):
            if one.in_atomic_block:
                stack.callback(_end_job, one, len(one.run_on_commit))
                stack.enter_context(TestCase.captureOnCommitCallbacks(using=one.alias, execute=True))
        yield


def _end_job(connection: Any, callbacks: int) -> None:  # noqa: ANN401 - Django's connection wrapper
    del connection.run_on_commit[callbacks:]
    connection.set_rollback(False)  # the caller rolls back to its savepoint
