"""The invariants and the result of checking them."""

from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

VIOLATIONS_KEPT_MAX: Final = 20
"""Violations kept for each invariant; all are counted."""


class Invariant(StrEnum):
    """The invariants of a history. H10 and H11 concern projections, which Orbit does not have."""

    H1 = "H1"
    H2 = "H2"
    H3 = "H3"
    H4 = "H4"
    H5 = "H5"
    H6 = "H6"
    H7 = "H7"
    H8 = "H8"
    H9 = "H9"
    H12 = "H12"
    H13 = "H13"
    H14 = "H14"

    @property
    def promise(self) -> str:
        """The invariant as a sentence."""
        return PROMISES[self]


PROMISES: Final[dict[Invariant, str]] = {
    Invariant.H1: "each result has one sequence number; a namespace's journal is gapless and immutable",
    Invariant.H2: "a result confirmed before another began has the smaller sequence",
    Invariant.H3: "a subscription gets exactly the matching results from its start to its cursor, each once",
    Invariant.H4: "a window never holds more than max_pending deliveries",
    Invariant.H5: "a delivery has at most one active lease, and each new lease increments the epoch",
    Invariant.H6: "only the latest lease can acknowledge, once, and no redelivery follows",
    Invariant.H7: "a repeated request returns the original receipt, byte for byte",
    Invariant.H8: "every delivered or confirmed result is in the journal",
    Invariant.H9: "a delivery is not resent until its lease and backoff have elapsed",
    Invariant.H12: "nothing is leased while the subscription is paused",
    Invariant.H13: "each change of state has exactly one row in the audit log",
    Invariant.H14: "a task starts at most max_attempts times, apart from ten interrupted attempts",
}


@dataclass(frozen=True, slots=True)
class Violation:
    """A violation of an invariant; `subject` is the ID of the offending object."""

    invariant: Invariant
    subject: str
    detail: str


@dataclass(slots=True)
class Verdict:
    """The result of checking a history.

    Attributes:
        checked: number of checks per invariant; 0 means that the history does not exercise it.
        violations: the first violations of each invariant.
        found: total number of violations per invariant.
        lines, open_operations, aged: numbers of lines, unfinished operations and leases changed by tests.
    """

    lines: int = 0
    open_operations: int = 0
    aged: int = 0
    checked: dict[Invariant, int] = field(default_factory=lambda: dict.fromkeys(Invariant, 0))
    found: dict[Invariant, int] = field(default_factory=lambda: dict.fromkeys(Invariant, 0))
    violations: list[Violation] = field(default_factory=list[Violation])

    @property
    def holds(self) -> bool:
        """Whether no invariant is violated."""
        return not any(self.found.values())

    def count(self, invariant: Invariant, number: int = 1) -> None:
        """Count `number` checks of an invariant."""
        self.checked[invariant] += number

    def refuse(self, invariant: Invariant, subject: str, detail: str) -> None:
        """Record a violation."""
        self.found[invariant] += 1
        if self.found[invariant] <= VIOLATIONS_KEPT_MAX:
            self.violations.append(Violation(invariant, subject, detail))

    def expect(self, holds: bool, invariant: Invariant, subject: str, detail: str) -> None:  # noqa: FBT001 - the point
        """Count one check of an invariant, and record a violation unless `holds` is true."""
        self.count(invariant)
        if not holds:
            self.refuse(invariant, subject, detail)
