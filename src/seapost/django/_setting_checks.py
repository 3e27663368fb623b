"""Warnings of settings that would have no effect."""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

import os
from collections.abc import Iterator
from inspect import signature, unwrap

from django.conf import settings as django_settings
from django.core import checks

from seapost import runtime
from seapost.django import project
from seapost.django._task_entries import task_entries


def ignored_settings(found: project.Discovered, settings: runtime.Settings) -> Iterator[checks.CheckMessage]:
    """Only warnings, because a project with any of these mistakes starts."""
    for place, hint in _ignored_keys():
        yield checks.Warning(f"{place} is ignored.", hint=hint, id="seapost.W006")
    local = {inbox.destination for inbox in found.inboxes}
    local |= {name for one in found.applications for name, _ in one.endpoint_lookups}
    for name, entry in settings.destinations.items():
        if name not in local and entry.address.url is None:
            yield checks.Warning(
                f"The settings name the destination {name!r}, which has no task queue, inbox or URL.",
                hint=f"This project's destinations are: {', '.join(sorted(local)) or 'none'}.",
                id="seapost.W007",
            )
    for alias, entry in task_entries():
        for path in filter(_needs_arguments, entry.get("OPTIONS", {}).get("SCHEDULES", ())):
            yield checks.Warning(
                f"TASKS[{alias!r}]['OPTIONS']['SCHEDULES'] calls {path} without the arguments that it needs.",
                hint="Give them defaults, or schedule a task that passes them.",
                id="seapost.W008",
            )
        for key, value in entry.get("OPTIONS", {}).items():
            if any(one is True for one in (value.values() if isinstance(value, dict) else [value])):
                text = f"TASKS[{alias!r}]['OPTIONS'][{key!r}] must be a number; True is read as 1."
                yield checks.Warning(text, id="seapost.W009")


def _ignored_keys() -> Iterator[tuple[str, str]]:
    from seapost.runtime.settings import known_fields  # noqa: PLC0415 - a web process does not need it

    for alias, entry in task_entries():
        for key in (one for one in entry if one not in project.ENTRY_KEYS):
            if key != "ENQUEUE_ON_COMMIT":
                yield f"TASKS[{alias!r}][{key!r}]", project.meant(key, alias) or "Remove it."
            elif not entry[key]:
                yield f"TASKS[{alias!r}][{key!r}]", "A task always waits for its transaction to commit."
    if "dsn" in project.options().settings.get("database", {}):
        yield "SEAPOST['SETTINGS']['database']['dsn']", "Name one of DATABASES in SEAPOST['DATABASE']."
    for one in known_fields():
        if hasattr(django_settings, one.variable) and one.variable not in os.environ:
            keys = "".join(f"[{name!r}]" for name in one.place)
            yield f"The Django setting {one.variable}", f"Set it in the environment, or set SEAPOST['SETTINGS']{keys}."


def _needs_arguments(path: str) -> bool:
    from seapost.django._task_runs import declared  # noqa: PLC0415 - it needs Django 6 or the backport

    task = declared(":".join(path.rsplit(".", 1)))
    # A decorator without `*args` supplies the arguments of the function that it wraps.
    called = unwrap(task.func, stop=lambda one: "*" not in str(signature(one, follow_wrapped=False)))
    try:
        signature(called, follow_wrapped=False).bind(*[None] * task.takes_context)
    except TypeError:
        return True
    return False
