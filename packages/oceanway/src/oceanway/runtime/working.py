"""The process of one background worker."""

import gc
import signal
from collections.abc import Generator
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from threading import Event
from types import FrameType
from typing import Any, Final

from oceanway.api.balances import BalanceWatch
from oceanway.installation.keys import load_signer
from oceanway.installation.layout import Kind, process_of
from oceanway.installation.settings import Settings, WorkSettings
from oceanway.pipeline.reads.http import HttpReader
from oceanway.pipeline.works.loop import Pace, WorkLoop, run_loops
from oceanway.runtime.composition import events_of, release, steps_of, trees_used_by
from oceanway.runtime.monitoring import exported
from oceanway.runtime.starting import wait_for_release
from oceanway.upkeep.unbilled import counting_unbilled
from seapost.internal import metrics, open_sync_pool

EXPIRY: Final = "expiry"
EXPIRY_SECONDS_MAX: Final = 30.0
_BALANCES: Final = Pace(batch=50, linger_seconds=1, idle_seconds_min=1, idle_seconds_max=1)


def run(settings: Settings, loop: str, *, wait_seconds: float, metrics_port: int | None = None) -> dict[str, object]:
    """Run until SIGTERM or SIGINT, and return the report."""
    stop = Event()
    _stop_at_signals(stop)
    # Expiry acts in place of an application, so it has the applications' identity.
    process = process_of(Kind.DRIVE, "billing") if loop == EXPIRY else process_of(Kind.WORK, loop)
    dsn = settings.process_dsn(process)
    load_signer(settings.trust.source, process.workload, issuer=settings.trust.issuer)  # fail before waiting
    running: list[WorkLoop] = []
    has_webhook = settings.webhook.url is not None
    routes, written = release(has_webhook=has_webhook), events_of(process.database, has_webhook=has_webhook)
    if wait_for_release(dsn, trees_used_by(process), routes, written, wait_seconds=wait_seconds, stop=stop):
        with (
            loops(settings, loop) as running,
            exported(
                settings,
                process,
                metrics_port,
                lambda: [one.heartbeat.status() for one in running],
                lambda: [f"{one.name}: the last batch failed" for one in running if one.is_failing],
            ),
        ):
            gc.freeze()  # full collections would otherwise pause the process to scan the loaded code
            run_loops(running, stop)
    return {
        "workload": process.workload,
        "done": sum(one.done for one in running),
        "failures": sum(one.failures for one in running),
        "stopped": True,
    }


@contextmanager
def loops(settings: Settings, loop: str) -> Generator[list[WorkLoop]]:
    """Open the loops of a worker in `WORKS`, or of `EXPIRY`. Installs no signal handler and opens no port."""
    work, policy = settings.work, settings.policy
    if loop == EXPIRY:
        from oceanway.upkeep.expiry import Expiry  # noqa: PLC0415 - loads three services

        pause = min(EXPIRY_SECONDS_MAX, max(work.idle_seconds_max, policy.abandon_after_seconds / 10))
        yield [WorkLoop(loop, Expiry(settings).step, Pace(work.batch, idle_seconds_min=pause, idle_seconds_max=pause))]
        return
    process = process_of(Kind.WORK, loop)
    dsn = settings.process_dsn(process)
    signer = load_signer(settings.trust.source, process.workload, issuer=settings.trust.issuer)
    with (
        HttpReader(settings.owners, signer=signer) as reader,
        open_sync_pool(dsn, part=f"work-{loop}", size_max=work.pool_size, pin_search_path=True) as pool,
        ExitStack() as stack,
    ):
        lease = timedelta(seconds=work.lease_seconds)
        policies = policy.model_dump(include={"charge_failed_attempts", "collect_debt"})
        steps = steps_of(loop, pool, reader, lease=lease, **policies)
        running = [WorkLoop(name, step, _pace(work)) for name, step in steps]
        if loop == "finalization":
            running.append(stack.enter_context(counting_unbilled(settings, pool)))
            watch = BalanceWatch(pool, has_webhook=settings.webhook.url is not None)
            running.append(WorkLoop("balances", watch.step, _BALANCES))
        metrics.worker(process.workload, region=settings.monitor.region)
        yield running


def _pace(work: WorkSettings) -> Pace:
    return Pace(
        batch=work.batch,
        linger_seconds=work.linger_seconds,
        idle_seconds_min=work.idle_seconds_min,
        idle_seconds_max=work.idle_seconds_max,
        failure_seconds_min=work.failure_seconds_min,
        failure_seconds_max=work.failure_seconds_max,
    )


def _stop_at_signals(stop: Event) -> None:
    """The first SIGTERM or SIGINT stops gracefully. A second one kills the process, and its leases expire."""

    def order(number: int, _frame: FrameType | None) -> Any:  # noqa: ANN401 - a signal handler's result is ignored
        stop.set()
        signal.signal(number, signal.SIG_DFL)

    for one in (signal.SIGTERM, signal.SIGINT):
        signal.signal(one, order)
