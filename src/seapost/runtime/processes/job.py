"""Messages between the supervisor and its children, and each child's share of the limits."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from seapost.model.errors import InvalidSetting
from seapost.runtime.lifecycle.event_loop import CLEANUP_SECONDS, Loop
from seapost.runtime.settings import DestinationEntry, Settings

LOOPBACK: Final = "127.0.0.1"


@dataclass(frozen=True, slots=True, kw_only=True)
class DispatchArguments:
    """The arguments of `seapost dispatch`. Only the children import `apps`."""

    settings: Settings
    apps: Sequence[str]
    destinations: Sequence[str]
    wait_seconds: float
    loop: Loop
    maintain: bool
    processes: int

    @property
    def stop_seconds_max(self) -> float:
        """How long a child may take to exit after a stop request."""
        dispatcher = self.settings.dispatcher
        return dispatcher.drain_seconds + dispatcher.give_back_seconds + 2 * CLEANUP_SECONDS


@dataclass(frozen=True, slots=True)
class Started:
    """A child has connected and is about to claim."""

    monitor_port: int | None
    destinations: Sequence[str]


@dataclass(frozen=True, slots=True)
class StopReport:
    """A child's report, as `seapost dispatch --json` prints it for one process."""

    report: dict[str, object]


def share(destinations: Mapping[str, DestinationEntry], index: int, processes: int) -> dict[str, DestinationEntry]:
    """The destinations of one child, with limits that add up to the configured ones over all children.

    Raises:
        InvalidSetting: the limits would leave a child without a destination.
    """
    counts = {name: _processes_for(entry, processes) for name, entry in destinations.items()}
    if (useful := max(counts.values(), default=processes)) < processes:
        raise InvalidSetting(
            f"--processes: must be at most {useful}, because each process needs at least 1 of a destination's "
            "rate_per_second and webhook_concurrency."
        )
    return {name: _divided(destinations[name], index, count) for name, count in counts.items() if index < count}


def _processes_for(entry: DestinationEntry, processes: int) -> int:
    """Every process may send one delivery at once, so a small limit is divided among fewer of them."""
    if entry.worker.rate_per_second is not None:
        processes = min(processes, max(1, int(entry.worker.rate_per_second)))
    return min(processes, entry.address.webhook_concurrency) if entry.address.is_webhook else processes


def _divided(entry: DestinationEntry, index: int, count: int) -> DestinationEntry:
    worker, address = entry.worker, entry.address
    if worker.rate_per_second is not None:
        worker = replace(worker, rate_per_second=worker.rate_per_second / count)
    if address.is_webhook:
        address = address.model_copy(update={"webhook_concurrency": (address.webhook_concurrency + index) // count})
    return replace(entry, worker=worker, address=address)
