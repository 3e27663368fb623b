"""Who is measured, and where each of them runs: what is missing on this machine is said, never left out."""

import os
import shutil
import subprocess
import sys
from dataclasses import dataclass, replace
from enum import StrEnum
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).resolve().parents[1]
RIVAL_PYTHON: Final = ROOT / "build" / "bench-venv" / "bin" / "python"
ARQ_FOLDER: Final = RIVAL_PYTHON.parents[1] / "arq"
"""arq and its older `redis`. Only its own processes have this first on their path."""
RIVAL_NODE: Final = ROOT / "build" / "bench-node"
SYSTEMS: Final = "benchmarks.systems"
PROBE_SECONDS_MAX: Final = 60

APPEND_ONE: Final = "append 1/tx"
APPEND_MANY: Final = "append 100/tx"
DRAIN: Final = "drain"
DRAIN_TWO: Final = "drain, two processes"
LATENCY: Final = "latency"
APPENDS: Final = (APPEND_ONE, APPEND_MANY)
WITH_TWO: Final = (*APPENDS, DRAIN, DRAIN_TWO, LATENCY)
"""The workloads of the systems that drain fastest."""


class Kind(StrEnum):
    """Where a system runs."""

    OWN = "own"
    PYTHON = "python"
    NODE = "node"


@dataclass(frozen=True, slots=True, kw_only=True)
class Entrant:
    """One system in one form.

    Attributes:
        name: as in the report.
        target: module and class, or the file of a Node system.
        arguments: of its constructor.
        package: what must be installed for a rival.
        workloads: what is measured.
        drain_jobs_min: the smallest backlog of a drain. High if it records completions with a delay.
    """

    name: str
    kind: Kind
    target: str
    arguments: tuple[str, ...] = ()
    package: str = ""
    workloads: tuple[str, ...] = (*APPENDS, DRAIN, LATENCY)
    drain_jobs_min: int = 3_000

    @property
    def is_rival(self) -> bool:
        """Whether it is somebody else's."""
        return self.kind is not Kind.OWN

    def command(self) -> list[str]:
        """How to start its process, in the repository's folder."""
        if self.kind is Kind.NODE:
            folder = ROOT / "benchmarks" / "systems" / "node"
            return ["node", str(folder / "host.mjs"), str(folder / self.target)]
        python = sys.executable if self.kind is Kind.OWN else str(RIVAL_PYTHON)
        module, _, name = self.target.partition(":")
        return [python, "-m", f"{SYSTEMS}.host", f"{SYSTEMS}.{module}", name, *self.arguments]

    def environment(self) -> dict[str, str]:
        """This process's environment without Seapost settings, and with the location of the Node packages."""
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("SEAPOST_")}
        return inherited | {"BENCH_NODE_MODULES": str(RIVAL_NODE)}

    def missing(self) -> str | None:
        """Why it cannot run here; None when it can."""
        match self.kind:
            case Kind.OWN:
                return None
            case Kind.NODE:
                return self._missing_on_node()
            case Kind.PYTHON:
                return self._missing_on_python()

    def _missing_on_node(self) -> str | None:
        if shutil.which("node") is None:
            return "Node is not installed"
        if not (RIVAL_NODE / "node_modules" / self.package).is_dir():
            return f"the package {self.package} is not installed"
        return None

    def _missing_on_python(self) -> str | None:
        if not RIVAL_PYTHON.exists():
            return "the rivals' environment does not exist"
        if mismatch := interpreter_mismatch():
            return mismatch
        found = _ask_rivals(f"import importlib.util as u; print(bool(u.find_spec({self.package.replace('-', '_')!r})))")
        return None if found == "True" else f"the package {self.package} is not installed"


def interpreter_mismatch() -> str | None:
    """An error message if the rivals' environment has another version or build of Python than this process."""
    if not RIVAL_PYTHON.exists() or (theirs := _ask_rivals("import sys; print(sys.version)")) == sys.version.strip():
        return None
    return (
        f"the rivals must run on Python {sys.version}, not {theirs or 'a broken one'}; run benchmarks/systems/install"
    )


def rival_version(package: str) -> str:
    """That of a package in the rivals' environment; empty if it is not installed."""
    return _ask_rivals(f"from importlib.metadata import version; print(version({package!r}))")


def _ask_rivals(code: str) -> str:
    command = [str(RIVAL_PYTHON), "-c", f"import sys; sys.path.append({str(ARQ_FOLDER)!r}); {code}"]
    return subprocess.run(
        command, capture_output=True, text=True, check=False, timeout=PROBE_SECONDS_MAX
    ).stdout.strip()


RAW: Final = Entrant(name="raw SQL", kind=Kind.OWN, target="raw:Raw", arguments=("500",), workloads=(*APPENDS, DRAIN))
SEAPOST: Final = Entrant(name="seapost", kind=Kind.OWN, target="seapost:Seapost", workloads=WITH_TWO)
ASYNCPG: Final = replace(
    SEAPOST, name="seapost, asyncpg producer", arguments=("asyncpg",), workloads=(*APPENDS, LATENCY)
)
TWICE: Final = replace(SEAPOST, name="seapost, 2 destinations", arguments=("psycopg", "2"), workloads=APPENDS)
PGQUEUER: Final = Entrant(
    name="pgqueuer", kind=Kind.PYTHON, target="rival_pgqueuer:PgQueuer", package="pgqueuer", workloads=WITH_TWO
)
FASTSTREAM: Final = Entrant(
    name="faststream-outbox",
    kind=Kind.PYTHON,
    target="rival_faststream_outbox:FaststreamOutbox",
    package="faststream-outbox",
)
PROCRASTINATE: Final = Entrant(
    name="procrastinate",
    kind=Kind.PYTHON,
    target="rival_procrastinate:Procrastinate",
    package="procrastinate",
    drain_jobs_min=200,
)
TASKS_DB: Final = Entrant(name="django-tasks-db", kind=Kind.PYTHON, target="", package="django_tasks_db", workloads=())
"""Runs only Django's task."""
CELERY_ON_REDIS: Final = Entrant(name="Celery on Redis", kind=Kind.PYTHON, target="", package="redis", workloads=())
"""Runs only Celery's task. Its environment has `celery[redis]`."""
CELERY_OUTBOX: Final = replace(CELERY_ON_REDIS, name="django-celery-outbox", package="django-celery-outbox")
"""Only relays that task to Redis."""
RIVALS: Final = (
    PGQUEUER,
    FASTSTREAM,
    PROCRASTINATE,
    Entrant(name="oban", kind=Kind.PYTHON, target="rival_oban:Oban", package="oban", drain_jobs_min=1_000),
    Entrant(name="chancy", kind=Kind.PYTHON, target="rival_chancy:Chancy", package="chancy", drain_jobs_min=5_000),
    Entrant(
        name="graphile-worker",
        kind=Kind.NODE,
        target="graphile-worker.mjs",
        package="graphile-worker",
        workloads=WITH_TWO,
    ),
    Entrant(name="pg-boss", kind=Kind.NODE, target="pg-boss.mjs", package="pg-boss", workloads=WITH_TWO),
)
ENTRANTS: Final = (RAW, TWICE, SEAPOST, ASYNCPG, *RIVALS)
