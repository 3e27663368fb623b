"""Everything that one run found, and how it becomes a file and comes back from it."""

from __future__ import annotations

import statistics
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from pydantic import TypeAdapter, ValidationError

from benchmarks.components import Costs
from benchmarks.contest import Measured
from benchmarks.cost import Cost
from benchmarks.decay import Decay
from benchmarks.entrants import Entrant
from benchmarks.handlers.measure import Comparison
from benchmarks.producers import Producers
from benchmarks.settings import Settings
from orbit.bench.tables import OrbitFigures

FILE: Final = "results.json"


@dataclass(slots=True)
class Results:
    """One run; a part that could not be measured is None, and `failures` says why.

    Attributes:
        components: by scenario, what a delivery costs each component.
        pending: the sections that have not run yet.
        counters: as the gate measures them.
    """

    machine: dict[str, str]
    settings: Settings
    server: dict[str, str] = field(default_factory=dict[str, str])
    pending: list[str] = field(default_factory=list[str])
    systems: list[Measured] = field(default_factory=list[Measured])
    cost: Cost | None = None
    components: dict[str, Costs] = field(default_factory=dict[str, Costs])
    producers: Producers | None = None
    old_snapshot: Decay | None = None
    finished: Decay | None = None
    waiting: Decay | None = None
    counters: dict[str, float] | None = None
    handlers: list[Comparison] = field(default_factory=list[Comparison])
    orbit: OrbitFigures | None = None
    failures: dict[str, str] = field(default_factory=dict[str, str])

    @property
    def provenance(self) -> str:
        """One sentence on the command, the hardware and the versions."""
        command = "make bench" if self.settings.name == "full" else f"python -m benchmarks --{self.settings.name}"
        return (
            f"Measured by `{command}` on {self.machine['cores']} cores shared by all processes, with Python "
            f"{self.machine['python']} and PostgreSQL {self.server.get('postgresql', '(embedded)')}; "
            + (f"medians of {self.settings.repetitions} repetitions." if self.settings.repetitions > 1 else "one run.")
        )

    def figures(self, entrant: Entrant, workload: str) -> list[float]:
        """Each repetition of one workload of one system."""
        found = (one for one in self.systems if one.entrant.name == entrant.name)
        return [figure for one in found for figure in one.figures.get(workload, ())]

    def median(self, entrant: Entrant, workload: str) -> float | None:
        """The median of one workload of one system."""
        found = self.figures(entrant, workload)
        return statistics.median(found) if found else None

    def problems(self) -> list[tuple[str, str]]:
        """Everything that failed or did not run, with the reason."""
        return [
            *((f"section {name}", "not run") for name in self.pending),
            *((f"section {name}", reason) for name, reason in self.failures.items()),
            *((f"{one.workload.name}, {name}", why) for one in self.handlers for name, why in one.failures.items()),
            *((one.entrant.name, one.absent.splitlines()[0]) for one in self.systems if one.absent),
        ]

    def save(self, folder: Path) -> None:
        """Write every figure; an interruption leaves the previous file intact."""
        folder.mkdir(parents=True, exist_ok=True)
        draft = folder / f"{FILE}.new"
        _ = draft.write_bytes(TypeAdapter(Results).dump_json(self, indent=1))
        _ = draft.replace(folder / FILE)

    @staticmethod
    def load(folder: Path) -> Results | None:
        """The saved run, if any. Raises ValueError for a file in another format."""
        try:
            return TypeAdapter(Results).validate_json((folder / FILE).read_bytes())
        except FileNotFoundError:
            return None
        except ValidationError as error:
            raise ValueError(f"{folder / FILE} is damaged or of another version; run all sections") from error


def median(measured: Measured, workload: str) -> float | None:
    """The median of a workload; None when it was not measured."""
    found = measured.figures.get(workload)
    return statistics.median(found) if found else None
