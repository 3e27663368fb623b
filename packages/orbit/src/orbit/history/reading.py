"""A history in memory: its lines by kind, each operation once."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Final, assert_never

from pydantic import ValidationError

from orbit.history.operations import (
    LINE,
    Ack,
    Aged,
    AnyLine,
    Claim,
    Confirm,
    Create,
    DeliveryFact,
    Operation,
    Release,
    ResultFact,
    Retry,
    StreamFact,
    SubscriptionFact,
    Switch,
    TaskFact,
)

LINE_BYTES_MAX: Final = 4_194_304
"""Upper bound for a valid line; a claim of 32 deliveries needs about 10 kB."""


class HistoryUnreadable(Exception):
    """A line is invalid; the message names the line and the member."""


@dataclass(slots=True)
class History:
    """Lines by kind, with operations ordered by start time.

    Attributes:
        open_operations: number of operations without a recorded end.
    """

    confirms: list[Confirm] = field(default_factory=list[Confirm])
    creates: list[Create] = field(default_factory=list[Create])
    claims: list[Claim] = field(default_factory=list[Claim])
    acks: list[Ack] = field(default_factory=list[Ack])
    retries: list[Retry] = field(default_factory=list[Retry])
    switches: list[Switch] = field(default_factory=list[Switch])
    aged: list[Aged] = field(default_factory=list[Aged])
    streams: list[StreamFact] = field(default_factory=list[StreamFact])
    results: list[ResultFact] = field(default_factory=list[ResultFact])
    subscriptions: list[SubscriptionFact] = field(default_factory=list[SubscriptionFact])
    deliveries: list[DeliveryFact] = field(default_factory=list[DeliveryFact])
    open_operations: int = 0
    releases: list[Release] = field(default_factory=list[Release])
    tasks: list[TaskFact] = field(default_factory=list[TaskFact])

    @classmethod
    def of(cls, lines: Iterable[AnyLine]) -> History:
        """Group lines by kind; the last line of each operation ID applies."""
        operations: dict[str, Confirm | Create | Claim | Ack | Release | Retry | Switch | Aged] = {}
        history = cls()
        for line in lines:
            match line:
                case Operation():
                    operations[line.id] = line
                case StreamFact():
                    history.streams.append(line)
                case ResultFact():
                    history.results.append(line)
                case SubscriptionFact():
                    history.subscriptions.append(line)
                case DeliveryFact():
                    history.deliveries.append(line)
                case TaskFact():
                    history.tasks.append(line)
                case _:
                    assert_never(line)
        for operation in sorted(operations.values(), key=lambda each: each.begin):
            history._file(operation)
        return history

    def _file(self, operation: Confirm | Create | Claim | Ack | Release | Retry | Switch | Aged) -> None:
        self.open_operations += operation.end is None
        match operation:
            case Confirm():
                self.confirms.append(operation)
            case Create():
                self.creates.append(operation)
            case Claim():
                self.claims.append(operation)
            case Ack():
                self.acks.append(operation)
            case Release():
                self.releases.append(operation)
            case Retry():
                self.retries.append(operation)
            case Switch():
                self.switches.append(operation)
            case Aged():
                self.aged.append(operation)
            case _:
                assert_never(operation)

    @property
    def lines(self) -> int:
        """How many operations and facts there are."""
        operations = (self.confirms, self.creates, self.claims, self.acks, self.retries, self.switches, self.aged)
        facts = (self.streams, self.results, self.subscriptions, self.deliveries, self.tasks)
        return sum(len(each) for each in (*operations, self.releases, *facts))

    def retained_from(self, namespace: str | None) -> int:
        """The watermark of a namespace; the highest of all if the history does not know the namespace."""
        own = [stream for stream in self.streams if stream.namespace == namespace]
        return max((stream.retained_from for stream in own or self.streams), default=1)

    def is_audited(self, since: datetime) -> bool:
        """Whether retention has left all audit rows from this time on."""
        return all(each.audit_deleted_until is None or each.audit_deleted_until < since for each in self.streams)


def parse_line(text: str, *, where: str) -> AnyLine:
    """Parse one line.

    Raises:
        HistoryUnreadable: the line is invalid; the message starts with `where`.
    """
    try:
        return LINE.validate_json(text)
    except ValidationError as error:
        first = error.errors(include_input=False, include_url=False)[0]
        member = ".".join(str(part) for part in first["loc"])
        raise HistoryUnreadable(f"{where}: {member or 'line'}: {first['msg']}") from None


def read_history(*paths: Path) -> History:
    """Merge files, such as client recordings and a database export, into one history.

    Raises:
        HistoryUnreadable: a file contains an invalid line.
        OSError: a file cannot be read.
    """

    def lines() -> Iterable[AnyLine]:
        for path in paths:
            with path.open(encoding="utf-8-sig", errors="replace") as file:
                number = 0
                while text := file.readline(LINE_BYTES_MAX):
                    number += 1
                    if text.strip():
                        yield parse_line(text, where=f"{path.name}, line {number}")

    return History.of(lines())
