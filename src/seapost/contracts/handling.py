"""What an append can learn about the handler or effect that calls it."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Final

from seapost.contracts.envelope import Tenant
from seapost.model.jobs import JOB_ONLY

HANDLED_TENANT: Final[ContextVar[Callable[[], Tenant] | None]] = ContextVar("seapost_handled_tenant", default=None)
"""Finds the tenant of the event that is being handled. Most handlers never need it, so it is not read before."""


@dataclass(slots=True)
class PendingAppend:
    """The first append of a transaction. If it is neither open nor discarded, it was committed or rolled back.

    Attributes:
        place: the application's file and line.
        is_discarded: its session or connection was closed without either.
    """

    place: str
    is_open: bool = True
    is_discarded: bool = False


TASK_APPENDS: Final[ContextVar[list[PendingAppend]]] = ContextVar(f"{JOB_ONLY}task_appends")
"""Collects those of the running task of a `Queue`."""
