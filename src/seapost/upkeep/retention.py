"""Moves old facts out of the hot tables, one partition at a time, and only with every proof.

Authority: the SQL functions; this module only calls them in order and waits. Each step is a short transaction that
leaves a record, so a process that is killed anywhere is simply started again: it goes on where the record stands, or
nothing had happened. Ordinary work is never made to wait long: a step that cannot have its locks at once gives up and
is tried again later.

Order of a removal: examine every event of the partition (in pages), read their archives back, exchange partitions (one
moment), drop what was taken out. Partitions ahead are made first and independently, so a removal that cannot go on
never costs an append.
"""

from __future__ import annotations

import json
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final, TypeVar

import psycopg

from seapost.model.errors import EventsInUse, InvalidSetting
from seapost.store import retention as store
from seapost.store.retention import FIRST, SourceStatus
from seapost.upkeep.archive.custody import explained_loss
from seapost.upkeep.archive.reading import read_back, sealed_archive

if TYPE_CHECKING:
    from uuid import UUID

    Connection = psycopg.Connection[Any]

SOURCES: Final = ("event", "accepted_event")
PAGE_DEFAULT: Final = 20_000
EXAMPLES_MAX: Final = 100
LOCKED: Final = (psycopg.errors.LockNotAvailable, psycopg.errors.DeadlockDetected)

AnswerT = TypeVar("AnswerT")


@dataclass(frozen=True, slots=True)
class RetentionSettings:
    """How patient a run is.

    Attributes:
        page: events that are examined in one transaction.
        wait_milliseconds: longest wait for the locks of a step; everybody else queues behind it that long.
        patience_seconds: how long a step that finds its tables locked is tried again.
        pause_seconds: between two tries, at first; it doubles up to five seconds.
    """

    page: int = PAGE_DEFAULT
    wait_milliseconds: int = 40
    patience_seconds: float = 60.0
    pause_seconds: float = 0.2

    def __post_init__(self) -> None:
        if not 1 <= self.wait_milliseconds <= 5_000:  # noqa: PLR2004 - said in the message
            raise InvalidSetting(f"wait_milliseconds: must be 1 to 5000, not {self.wait_milliseconds}.")


@dataclass(frozen=True, slots=True)
class Removal:
    """One partition that left, or that would.

    Attributes:
        border_at: everything from before was examined.
        stay_counts: reason to events that stay.
        examples: some of those events, with their reason.
        refusal: why nothing would leave; always None for a removal that was carried out.
    """

    source_kind: str
    border_at: datetime | None
    examined: int
    stay_counts: dict[str, int]
    examples: list[tuple[UUID, str]]
    refusal: str | None = None
    run_id: int | None = None
    manifest_digests: list[str] = field(default_factory=list[str])

    @property
    def left(self) -> int:
        """Events that leave."""
        return 0 if self.refusal else max(0, self.examined - sum(self.stay_counts.values()))


class Retention:
    """The work of one session in autocommit mode, which becomes the only one that does it in this database."""

    def __init__(
        self,
        connection: Connection,
        *,
        actor: str,
        settings: RetentionSettings | None = None,
        told: Callable[[str], object] = lambda _text: None,
    ) -> None:
        self._connection = connection
        self._actor = actor
        self._settings = settings or RetentionSettings()
        self._told = told

    def lead(self) -> bool:
        """Step forward; False when another session does this work already (F68)."""
        return store.lead(self._connection)

    def extend(self) -> None:
        """Make the partitions that are to lie ready (F71).

        Raises:
            EventsInUse: somebody holds the tables for longer than this run is patient.
            CannotSplit: the last partition cannot be split.
        """
        wait = self._settings.wait_milliseconds
        for source in SOURCES:
            while not self._patiently(lambda kind=source: store.extend(self._connection, kind, wait_milliseconds=wait)):
                self._told(f"{source}: preparing the next partition")

    def remove(self, source_kind: str) -> Removal | None:
        """Let the oldest partition of a source leave, or finish what was begun; None when none is old enough.

        Raises:
            EventsStay: refused, with the counts by reason.
            ArchiveUnreadable: an archive of these events is missing or damaged; nothing was dropped.
            EventsInUse: somebody holds the tables for longer than this run is patient; what was examined is kept.
        """
        run_id = self._patiently(lambda: store.begin(self._connection, source_kind, actor=self._actor))
        if run_id is None:
            return None
        wait = self._settings.wait_milliseconds
        has_left = False
        while not has_left:
            while store.examine(self._connection, run_id, limit=self._settings.page) == "examining":
                self._told(f"{source_kind}: {store.run(self._connection, run_id).examined_count} events examined")
            for name, location, manifest_sha256, files in store.files(self._connection, run_id):
                with explained_loss(name):
                    read_back(sealed_archive(location, manifest_sha256), files, progress=self._told)
            has_left = self._patiently(lambda: store.leave(self._connection, run_id, wait_milliseconds=wait))
        while self._patiently(lambda: store.drop(self._connection, run_id)):
            pass
        return self._removal(run_id)

    def _removal(self, run_id: int) -> Removal:
        run = store.run(self._connection, run_id)
        return Removal(
            source_kind=run.source_kind,
            border_at=run.border_at,
            examined=run.examined_count,
            stay_counts=run.stay_counts,
            examples=store.retained(self._connection, run.source_kind, limit=EXAMPLES_MAX),
            run_id=run_id,
            manifest_digests=[digest.hex() for digest in run.manifest_digests],
        )

    def _patiently(self, step: Callable[[], AnswerT]) -> AnswerT:
        """Try a step until it gets its locks; each try gives up at once when somebody will hold them for long."""
        deadline = time.monotonic() + self._settings.patience_seconds
        pause = self._settings.pause_seconds
        while True:
            try:
                return step()
            except LOCKED as error:
                if time.monotonic() + pause > deadline:
                    raise EventsInUse(detail=error.diag.message_detail or error.diag.message_primary) from error
            time.sleep(pause)
            pause = min(pause * 2, 5.0)


def plan(connection: Connection, source: SourceStatus, *, page: int = PAGE_DEFAULT) -> Removal | None:
    """What the next removal of a source would find; reads only, page by page. None when nothing is old enough."""
    if source.due_border is None:
        return None
    examined, after, is_last = 0, FIRST, False
    counts: Counter[str] = Counter()
    examples: list[tuple[UUID, str]] = []
    while not is_last:
        for one in store.look(connection, source.source_kind, source.due_border, after=after, limit=page):
            if one.reason:
                counts[one.reason] += one.event_count
                examples += [(event_id, one.reason) for event_id in one.event_ids]
            else:
                examined += one.event_count
                is_last = one.event_count < page
                after = one.event_ids[0] if one.event_ids else after
        del examples[EXAMPLES_MAX:]
    return Removal(
        source_kind=source.source_kind,
        border_at=source.due_at,
        examined=examined,
        stay_counts=dict(counts),
        examples=examples,
        refusal=store.refusal(connection, examined, json.dumps(counts)),
    )
