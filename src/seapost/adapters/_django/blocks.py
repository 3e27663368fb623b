"""Tells the `atomic` blocks of a `TestCase` from those that production has too."""
# pyright: basic
# Django has no types of its own.

import re
import warnings
from inspect import currentframe
from itertools import dropwhile, takewhile
from traceback import walk_stack
from typing import Any, Final

from django.db import transaction
from django.urls import get_urlconf

_TEST_MODULE: Final = re.compile(r"(?:^|\.)(?:tests?(?:_\w+)?|\w+_tests?|conftest)(?:\.|$)")
_ENTRY_POINTS: Final = (
    "django.core.handlers.",
    "django.core.management.",
    "django.test.client.closing_iterator_wrapper",  # reads a streaming response
    "django.test.testcases.captureOnCommitCallbacks",
    "seapost.django.testing.",
    "seapost.inbox.",
)


def is_autocommit_in_production(connection: Any) -> bool:  # noqa: ANN401 - Django's connection wrapper
    """Whether a request, command, effect or commit callback has a transaction only because a test runs it.

    A function that the test calls directly may count on its real caller's transaction, so it causes only a warning.
    """
    if not connection.in_atomic_block or not connection.settings_dict["AUTOCOMMIT"]:
        return False
    try:
        with transaction.atomic(connection.alias, savepoint=False, durable=True):  # pyright: ignore[reportGeneralTypeIssues]
            pass  # Django allows a durable block inside a test's own blocks, and inside no others
    except RuntimeError:
        return False
    stack = [f"{one.f_globals.get('__name__')}.{one.f_code.co_name}" for one, _ in walk_stack(currentframe())]
    callers = list(dropwhile(lambda one: one.startswith("seapost.adapters."), stack))
    between = list(takewhile(lambda one: not _TEST_MODULE.search(one.rpartition(".")[0]), callers))
    if not between:
        return False
    if any(one.startswith(_ENTRY_POINTS) for one in callers[: len(between) + 1]):
        return True
    if get_urlconf() and any(one.startswith("asgiref.") for one in between):  # AsyncClient's request is on no stack
        return True
    if not connection.settings_dict["ATOMIC_REQUESTS"]:
        warnings.warn(
            f"{between[0]} has only the TestCase's transaction; in production, its caller needs `atomic`.",
            stacklevel=len(stack) - len(callers) + 1,
        )
    return False
