"""Everything that one run found, and how it becomes a file and comes back from it."""

import shlex
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from pydantic import TypeAdapter, ValidationError

from benchmarks import in_django
from benchmarks.burst import Burst
from benchmarks.components import Costs
from benchmarks.contest import Contest
from benchmarks.handlers import against_celery, against_redis
from benchmarks.rounds import Rounds
from benchmarks.settings import Settings
from orbit.bench.deliveries import LatencyFigures

FILE: Final = "results.json"
SEAPOST_SNAPSHOT: Final = "Seapost under an old snapshot"
ORBIT_SNAPSHOT: Final = "Orbit under an old snapshot"
LARGE_TABLES: Final = "Seapost on large tables"


@dataclass(slots=True)
class Results:
    """One run; `problems` says why a part is missing.

    Attributes:
        pending: the sections that have not run yet.
        handlers: by baseline workload.
        tasks: by title, the comparisons of tasks with other queues on PostgreSQL.
        bursts: by system.
        sizes: by workload, bytes stored per event or peak memory in MiB.
        components: by scenario, what a delivery costs each component.
        counters: as the gate measures them.
        failures: by section.
    """

    machine: dict[str, str]
    settings: Settings
    server: dict[str, str] = field(default_factory=dict[str, str])
    pending: list[str] = field(default_factory=list[str])
    systems: Contest = field(default_factory=Contest)
    handlers: dict[str, Rounds] = field(default_factory=dict[str, Rounds])
    tasks: dict[str, Rounds] = field(default_factory=dict[str, Rounds])
    redis: against_redis.Comparison | None = None
    celery: against_celery.Comparison | None = None
    django: in_django.Comparison | None = None
    bursts: dict[str, Burst] = field(default_factory=dict[str, Burst])
    decay: dict[str, Rounds] = field(default_factory=dict[str, Rounds])
    orbit: dict[str, Rounds] = field(default_factory=dict[str, Rounds])
    orbit_latency: LatencyFigures | None = None
    sizes: dict[str, float | None] = field(default_factory=dict[str, float | None])
    components: dict[str, Costs] = field(default_factory=dict[str, Costs])
    counters: dict[str, float] = field(default_factory=dict[str, float])
    failures: dict[str, str] = field(default_factory=dict[str, str])

    def command(self, section: str = "") -> str:
        """What repeats the run, or some sections of it."""
        if self.settings.name == "full":
            return f"make bench SECTIONS={shlex.quote(section)}" if section else "make bench"
        return f"python -m benchmarks --{self.settings.name} {section}".strip()

    def provenance(self, section: str = "") -> str:
        """One sentence on the command, the hardware and the versions."""
        return (
            f"Measured by `{self.command(section)}` on {self.machine['cores']} cores shared by all processes, with "
            f"Seapost {self.machine['seapost']}, Python {self.machine['python']} and PostgreSQL "
            f"{self.server.get('postgresql', '(embedded)')}."
        )

    @property
    def compared(self) -> dict[str, Rounds]:
        """Every workload that was measured in rounds."""
        celery = self.celery.workloads if self.celery else {}
        redis = self.redis.workloads if self.redis else {}
        django = self.django.workloads if self.django else {}
        return self.systems.workloads | self.handlers | self.tasks | redis | celery | django | self.decay | self.orbit

    def rounds(self, workload: str) -> Rounds:
        """Empty if the workload was not measured."""
        return self.compared.get(workload, Rounds(""))

    def problems(self) -> list[tuple[str, str]]:
        """Everything that failed or did not run, with the reason."""
        contestants = (failure for rounds in self.compared.values() for failure in rounds.failures.items())
        return [
            *((f"section {name}", "not run") for name in self.pending),
            *((f"section {name}", reason) for name, reason in self.failures.items()),
            *dict.fromkeys(contestants),
        ]

    def save(self, folder: Path) -> None:
        """Write every figure; an interruption leaves the previous file intact."""
        folder.mkdir(parents=True, exist_ok=True)
        draft = folder / f"{FILE}.new"
        draft.write_bytes(TypeAdapter(Results).dump_json(self, indent=1))
        draft.replace(folder / FILE)

    @staticmethod
    def load(folder: Path) -> Results | None:
        """The saved run, if any. Raises ValueError for a file in another format."""
        try:
            return TypeAdapter(Results).validate_json((folder / FILE).read_bytes())
        except FileNotFoundError:
            return None
        except ValidationError as error:
            raise ValueError(f"{folder / FILE} is damaged or of another version; run all sections") from error
