"""Finds Seapost's entries in the setting `TASKS`, and tells a test run from production."""
# pyright: basic
# Django has no types of its own.

import sys
from collections.abc import Iterator
from importlib.util import find_spec
from typing import Any

from django.conf import settings
from django.utils.module_loading import import_string


def task_entries() -> Iterator[tuple[str, dict[str, Any]]]:
    """The entries of `TASKS` that have Seapost's backend, with their aliases."""
    if not (find_spec("django.tasks") or find_spec("django_tasks")):
        return
    for alias, entry in getattr(settings, "TASKS", {}).items():
        try:
            backend = import_string(entry["BACKEND"])
        except ImportError:  # Django's own check reports it
            continue
        if (module := sys.modules.get("seapost.django.tasks")) and issubclass(backend, module.SeapostBackend):
            yield alias, entry


def is_testing() -> bool:
    """Whether a test runner has called Django's `setup_test_environment`."""
    utils = sys.modules.get("django.test.utils")
    if state := getattr(utils, "_TestState", None):  # the runner gives it an attribute
        return not all(name.startswith("__") for name in vars(state))
    # Only a fallback, because a worker with the mail backend `locmem` has the documented `mail.outbox` too.
    return utils is not None and hasattr(sys.modules.get("django.core.mail"), "outbox")
