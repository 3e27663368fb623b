"""The figures of the scaling page: measured costs, and the capacity calculated from them."""

from collections.abc import Mapping, Sequence
from dataclasses import astuple
from math import ceil
from statistics import median
from typing import Final

from benchmarks.components import BROKER, BROKER_NODES, INBOX, OUTBOX, Costs, Usage
from benchmarks.formatting import quantity, spread, table

RATE: Final = 100_000
UTILIZATION: Final = 0.6
SERVER_CORES: Final = 16
SERVER_BYTES_PER_SECOND: Final = 100e6
SHARD_RATE_MAX: Final = 10_000
DAY_SECONDS: Final = 86_400


def figures(scenarios: Mapping[str, Costs]) -> str:
    """Both chapters, in Markdown."""
    parts = ["## Measured cost per delivery", "Medians, with the range of CPU time in parentheses."]
    heads = ("component", "CPU", "WAL", "database growth", "written to network and disk")
    for name, costs in scenarios.items():
        parts += [f"{name}:", table(heads, [_measured(*item) for item in costs.items()])]
    parts += [
        f"## Calculated capacity for {RATE:,} deliveries per second",
        (
            f"**Calculated, not measured.** Cores = rate × CPU per delivery ÷ {UTILIZATION:.0%} utilization. A Python "
            f"process uses one core. A server is assumed to have {SERVER_CORES} cores and to sustain "
            f"{SERVER_BYTES_PER_SECOND / 1e6:g} MB/s of WAL or broker writes. A database shard is also limited to "
            f"{SHARD_RATE_MAX:,} deliveries/s. The tightest limit sets the count."
        ),
    ]
    heads = ("component", "cores", "WAL or broker writes", "storage per day", "deployment")
    for name, costs in scenarios.items():
        parts += [f"{name}:", table(heads, [_calculated(part, _typical(runs)) for part, runs in costs.items()])]
    return "\n\n".join(parts)


def _typical(runs: Sequence[Usage]) -> Usage:
    return Usage(*(median(values) for values in zip(*map(astuple, runs), strict=True)))


def _measured(component: str, runs: Sequence[Usage]) -> tuple[str, ...]:
    usage = _typical(runs)
    sizes = (quantity(size / 1e3 or None, "kB") for size in (usage.wal_bytes, usage.stored_bytes, usage.written_bytes))
    return component, spread([run.cpu_seconds * 1e6 for run in runs], "µs"), *sizes


def _calculated(component: str, usage: Usage) -> tuple[str, ...]:
    cores = RATE * usage.cpu_seconds / UTILIZATION
    writes = RATE * (usage.wal_bytes + usage.written_bytes)
    servers = max(cores / SERVER_CORES, writes / SERVER_BYTES_PER_SECOND)
    if component in {OUTBOX, INBOX}:
        deployment = f"{ceil(max(servers, RATE / SHARD_RATE_MAX))} shards"
    elif component == BROKER:
        deployment = f"{ceil(max(servers, BROKER_NODES))} nodes"
    else:
        deployment = f"{ceil(cores)} processes"
    stored = quantity(RATE * DAY_SECONDS * usage.stored_bytes / 1e12 or None, "TB")
    return component, quantity(cores), quantity(writes / 1e6 or None, "MB/s"), stored, deployment
