"""Runs the demo's processes under a kill schedule, then compares the two databases' own tables."""

import random
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass
from typing import Any, Final

import psycopg

from seapost.demo import shop
from seapost.harness.chaos import KILL, ChaosLoop, Deadline, Fault, Steps, schedule
from seapost.harness.scratch import scratch_database, scratch_folder, scratch_server
from seapost.harness.supervisor import DemoFailed, Supervisor, inherited_environment
from seapost.runtime.deployment.migration import migrate
from seapost.runtime.deployment.routes import apply_routes
from seapost.runtime.settings import load_settings

WORKERS: Final = ("worker-1", "worker-2")
STALL_SECONDS: Final = 60.0

Rows = Sequence[tuple[Any, ...]]


@dataclass(frozen=True, slots=True)
class DemoResult:
    """The result of a run. `surplus` counts invoices that are duplicates or match no order."""

    orders: int
    invoices: int
    lost: int
    surplus: int
    kills: int
    retried: int


def audit(orders: Rows, invoices: Rows, *, kills: int, retried: int) -> DemoResult:
    """Compare pairs of order ID and amount."""
    placed, billed = Counter(orders), Counter(invoices)
    return DemoResult(len(orders), len(invoices), (placed - billed).total(), (billed - placed).total(), kills, retried)


class _Kills(ChaosLoop):
    def _inject(self, fault: Fault) -> Steps:
        self._kill(fault.target)
        yield


def run_demo(*, orders: int, seed: int, dsn: str | None, report: Callable[[str], object]) -> DemoResult:
    """Run in two temporary databases, on the server at `dsn` or on an embedded one."""
    with (
        scratch_folder("seapost-demo-") as folder,
        scratch_server(dsn, {}, prefix="seapost-demo-") as server,
        scratch_database(server, "demo_shop") as shop_dsn,
        scratch_database(server, "demo_billing") as billing_dsn,
        psycopg.connect(shop_dsn, autocommit=True) as outbox,
        psycopg.connect(billing_dsn, autocommit=True) as inbox,
    ):
        config = folder / "seapost.toml"
        config.write_text("[destinations.billing]\nlease_seconds = 3\n")  # a killed worker's leases expire soon
        variables = {
            "SEAPOST_CONFIG": str(config),
            "SEAPOST_DATABASE_DSN": shop_dsn,
            "SEAPOST_CONSUMER_DSN": billing_dsn,
        }
        environment = inherited_environment() | variables
        with closing(
            Supervisor(folder / "private", environment, preload=["seapost.runtime.workers.worker"])
        ) as supervisor:
            settings = load_settings(environment=variables)
            migrate(settings=settings)
            migrate(settings=settings, consumer=True)
            apply_routes(shop.shop, settings=settings)
            outbox.execute(shop.ORDERS_TABLE)
            inbox.execute(shop.INVOICES_TABLE)
            for name in WORKERS:
                supervisor.start(name, "-m", shop.__name__, "worker")
            supervisor.start("producer", "-m", shop.__name__, "producer", str(orders), restarts=False)
            _supervise(supervisor, outbox, orders, random.Random(seed), report)
        [(retried,)] = outbox.execute("select count(*) from seapost.outbox_deliveries where attempt_count > 1")
        placed, billed = outbox.execute("table orders").fetchall(), inbox.execute("table invoices").fetchall()
    return audit(placed, billed, kills=supervisor.kills, retried=retried)


def _supervise(
    supervisor: Supervisor,
    outbox: psycopg.Connection[Any],
    orders: int,
    rng: random.Random,
    report: Callable[[str], object],
) -> None:
    faults = [(KILL, name) for name in ("producer", *WORKERS, *WORKERS)] * 2
    chaos = _Kills(schedule(rng, faults, 1.0, shop.SALE_SECONDS), supervisor)
    deadline, acknowledged, reported = Deadline(STALL_SECONDS), 0, 0
    while acknowledged < orders or not chaos.is_over:
        time.sleep(0.1)
        supervisor.tend()
        chaos.tend()
        [(count,)] = outbox.execute("select count(*) from seapost.outbox_deliveries where status = 'acknowledged'")
        if count > acknowledged:
            deadline, acknowledged = Deadline(STALL_SECONDS), count
        elif deadline.is_over:
            raise DemoFailed(f"Nothing was delivered for {STALL_SECONDS:g} seconds.\n{supervisor.warnings()}")
        for one in chaos.incidents[reported:]:
            report(f"{one.at_seconds:5.1f} s  {one.what} {one.target}, {acknowledged:,} of {orders:,} delivered")
        reported = len(chaos.incidents)
