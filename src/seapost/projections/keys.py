"""Warns of events without a key, which a projection may apply in any order (ORD-02)."""

from __future__ import annotations

import warnings
from collections.abc import Iterable
from contextlib import suppress
from functools import cached_property
from threading import Lock
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from uuid import UUID

    from seapost.inbox.inbox import Inbox
    from seapost.store.projections import AggregateKey

_ADVICE: Final = (
    "This projection handles several event types of this kind, and gets events without a key, which can overtake each "
    'other. Unless its handlers only add and subtract, append them with key=... and revision="next".'
)


class MissingKeys:
    """Warns once for a version. It never raises, because a projection that only counts is right in any order.

    Attributes:
        is_tested: use a Python warning, since a test runner hides the log of a test that passes.
    """

    def __init__(self, inbox: Inbox) -> None:
        self.is_tested = False
        self._inbox = inbox
        self._once = Lock()

    @cached_property
    def _mixed_kinds(self) -> set[str]:
        """The kinds with several handled event types. The handlers are fixed before the first batch."""
        handled = (one.event for one in self._inbox.handlers.values())
        kinds = [kind for kind, _ in {(one.aggregate_kind, one.event_type.partition("@")[0]) for one in handled}]
        return {kind for kind in kinds if kinds.count(kind) > 1}

    def check(self, events: Iterable[tuple[AggregateKey, UUID]]) -> None:
        """An event that was appended without a key has its own ID as one."""
        if self._once.locked():
            return
        mixed = self._mixed_kinds
        kind = next((key.kind for key, event_id in events if key.kind in mixed and key.id == str(event_id)), "")
        if not (kind and self._once.acquire(blocking=False)):
            return
        if self.is_tested:
            with suppress(UserWarning):  # the test has made warnings errors
                warnings.warn(f"Seapost: {self._inbox.key}, aggregate kind {kind}: {_ADVICE}", stacklevel=1)
                return
        from seapost.telemetry import catalog, logging  # noqa: PLC0415 - a web process has no logger

        log = logging.get_logger("seapost.inbox")
        log.warning(catalog.LogEvent.PROJECTION_UNORDERED, consumer=self._inbox.key, kind=kind, advice=_ADVICE)
