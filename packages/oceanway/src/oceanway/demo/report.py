"""The demo's progress display and final report."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, Protocol

from rich.console import Console
from rich.table import Table

from seapost.harness import LiveProgress

if TYPE_CHECKING:
    from oceanway.demo.renewal import Renewed
    from seapost.harness import Incident, Supervisor

DEFECTS_SHOWN: Final = 20


class Audited(Protocol):
    """What the auditor found in the five databases and the driver's ledger."""

    runs: int
    events: int
    deliveries: int
    acknowledged: int
    quarantined: int
    cases: int
    resolved: int
    unbalanced: int
    lost: int
    effects_doubled: int


@dataclass(frozen=True, slots=True)
class Evidence:
    """The audit's figures, the number of kills, and the result of the optional rebuild of the operations view."""

    audit: Audited
    kills: int
    renewed: Renewed | None = None

    @property
    def holds(self) -> bool:
        """Whether every account balances, nothing is lost and nothing happened twice."""
        audit = self.audit
        return audit.unbalanced == audit.lost == audit.effects_doubled == 0

    def line(self) -> str:
        """The last line of the demo."""
        return "evidence: " + " ".join(f"{name}={value}" for name, value in self.figures().items())

    def figures(self) -> dict[str, int]:
        """The figures by name."""
        audit = self.audit
        return {
            "runs": audit.runs,
            "events": audit.events,
            "deliveries": audit.deliveries,
            "acknowledged": audit.acknowledged,
            "quarantined": audit.quarantined,
            "cases": audit.cases,
            "resolved": audit.resolved,
            "unbalanced": audit.unbalanced,
            "lost": audit.lost,
            "effects_doubled": audit.effects_doubled,
            "kills": self.kills,
        }


@dataclass(frozen=True, slots=True)
class Standing:
    """Progress: reservations finalized, events written, deliveries acknowledged and pending, work items left."""

    finalized: int = 0
    events: int = 0
    acknowledged: int = 0
    under_way: int = 0
    works: int = 0
    opened: int = 0  # prices, accounts and deposits, which come before the first run


class View(LiveProgress):
    """Bars on a terminal, a line every few seconds elsewhere."""

    def __init__(self, console: Console, *, runs: int) -> None:
        super().__init__(console)
        self._runs = runs

    def refresh(self, standing: Standing, note: str) -> None:
        """Show the progress and the latest incident."""
        total = standing.acknowledged + standing.under_way
        self.bar("finalized", standing.finalized, self._runs, note)
        self.bar("delivered", standing.acknowledged, total)
        self.line(
            f"finalized {standing.finalized:,} of {self._runs:,} runs; {standing.events:,} events, "
            f"{standing.acknowledged:,} of {total:,} deliveries acknowledged",
            note,
        )


def show(
    console: Console,
    *,
    incidents: Sequence[Incident],
    processes: Supervisor,
    evidence: Evidence,
    seconds: float,
) -> None:
    """Print the injected faults, the processes, and any defects."""
    happened = Table("second", "SIGKILL to", "effect", title="injected faults", title_justify="left")
    for incident in incidents:
        happened.add_row(f"{incident.at_seconds:.1f}", incident.target, incident.effect)
    console.print(happened)
    lives = Table("process", "starts", "kills", "exited unexpectedly", title="processes", title_justify="left")
    for member in processes.members.values():
        lives.add_row(member.name, str(member.starts), str(member.kills), str(member.crashes))
    console.print(lives)
    audit = evidence.audit
    console.print(
        f"{audit.runs:,} runs were settled in {seconds:.0f} s: {audit.events:,} events in {audit.deliveries:,} "
        f"deliveries, {audit.cases:,} cases"
    )
    defects: Sequence[str] = getattr(audit, "defects", ())
    for defect in defects[:DEFECTS_SHOWN]:
        console.print(f"[red]defect[/] {defect}")
