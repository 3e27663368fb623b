"""What must be in the consumers' business table, given what was committed and what the commands reported.

It imports nothing from the product. Each failure begins with its kind, such as `lost:`.
"""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import NamedTuple
from uuid import UUID

Delivery = tuple[str, int]
"""A consumer's role and an event's step."""


class Event(NamedTuple):
    """An event whose transaction committed. Steps count all appends, so they give each key's true order."""

    step: int
    key: str
    event_id: UUID
    day: int
    due_day: int


class Row(NamedTuple):
    """A row of the business table."""

    role: str
    step: int
    key: str
    revision: int
    cents: int


@dataclass
class Outbox:
    """The producer's obligations. A restore takes them back to those of the backup."""

    steps: set[int] = field(default_factory=set)
    owed: set[Delivery] = field(default_factory=set)
    retired: set[Delivery] = field(default_factory=set)


class Oracle:
    """Expectations, and the only exceptions to them.

    Attributes:
        seen: every delivery that was ever applied, even if a restore has undone it.
        reported: deliveries that a command reported as left out, for a reason that the model knows to be true.
        unordered: deliveries that were requested after a later event of their key had been applied.
        unnumbered: deliveries of events appended between a producer's restore and the reconcile.
    """

    def __init__(self, ordered: dict[str, bool]) -> None:
        self._ordered = ordered
        self.events: dict[int, Event] = {}
        self.outbox = Outbox()
        self.rows: list[Row] = []
        self.seen: set[Delivery] = set()
        self.reported: set[Delivery] = set()
        self.unordered: set[Delivery] = set()
        self.unnumbered: set[Delivery] = set()

    @property
    def applied(self) -> set[Delivery]:
        """What the business table holds."""
        return {(row.role, row.step) for row in self.rows}

    def missing(self, role: str | None = None) -> list[Delivery]:
        """Deliveries that are owed, and neither applied nor reported."""
        return sorted(one for one in self.outbox.owed - self.applied - self.reported if role in {None, one[0]})

    def unknown(self, role: str) -> list[Event]:
        """Events that this consumer has applied and the producer has lost."""
        return [self.events[row.step] for row in self.rows if row.role == role and row.step not in self.outbox.steps]

    def commit(self, event: Event, roles: Iterable[str]) -> None:
        """The producer's transaction has committed."""
        self.events[event.step] = event
        self.outbox.steps.add(event.step)
        self.outbox.owed |= {(role, event.step) for role in roles}

    def request(self, deliveries: Iterable[Delivery], *, promised: bool = True) -> None:
        """These may be delivered from now on, and must be if `promised`."""
        for delivery in deliveries:
            step = delivery[1]
            if all(one[1] != step for one in self.outbox.owed - self.applied):  # nothing keeps its delay any more
                self.events[step] = self.events[step]._replace(due_day=0)
            if delivery not in self.outbox.owed and (not promised or self._is_overtaken(delivery)):
                self.unordered.add(delivery)
            self.outbox.retired.discard(delivery)
            if promised:
                self.outbox.owed.add(delivery)

    def retire(self, deliveries: Iterable[Delivery]) -> None:
        """The operator has given these up."""
        for delivery in deliveries:
            self.outbox.owed.discard(delivery)
            self.outbox.retired.add(delivery)

    def report(self, deliveries: Iterable[Delivery]) -> None:
        """A command has said that these were left out. Their keys continue without them."""
        for delivery in deliveries:
            self.reported.add(delivery)
            self.unordered.add(delivery)

    def restore_outbox(self, backup: Outbox) -> None:
        """Retirements since the backup are undone; events and replays since the backup are lost."""
        self.unordered |= {one for one in self.outbox.owed - backup.owed if one[1] in backup.steps}
        self.unordered |= {one for one in backup.owed - self.outbox.owed if self._is_overtaken(one)}
        self.outbox = Outbox(set(backup.steps), set(backup.owed), set(backup.retired))

    def observe(self, rows: list[Row], day: int) -> None:
        """Check the business table, whose rows are in the order of their insertion."""
        self.rows = rows
        twice = [delivery for delivery, count in Counter((row.role, row.step) for row in rows).items() if count > 1]
        assert not twice, f"applied twice: {twice}"
        for position, row in enumerate(rows):
            event, delivery = self.events.get(row.step), (row.role, row.step)
            assert event is not None, f"never committed: {row}"
            assert (row.key, row.cents) == (event.key, event.step * 100), f"altered: {row}"
            assert event.due_day <= day, f"applied early: {row}"
            assert delivery in self.seen or delivery not in self.outbox.retired, f"applied after retirement: {row}"
            for before in rows[:position]:
                if (before.role, before.key) == (row.role, row.key):
                    self._compare(before, row)
        self.seen |= self.applied

    def _is_overtaken(self, delivery: Delivery) -> bool:
        role, step = delivery
        return any((row.role, row.key) == (role, self.events[step].key) and row.step > step for row in self.rows)

    def _compare(self, before: Row, row: Row) -> None:
        if self._ordered[row.role] and (row.role, row.step) not in self.unordered:
            assert before.step < row.step, f"out of order: {before}, then {row}"
        older, newer = sorted((before, row), key=lambda one: one.step)
        if (row.role, newer.step) not in self.unnumbered:
            assert older.revision < newer.revision, f"revision reused: {older} and {newer}"
