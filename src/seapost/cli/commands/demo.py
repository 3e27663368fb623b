"""`seapost demo`: shows exactly-once effects while processes are killed."""

from dataclasses import asdict
from typing import Annotated

import typer

from seapost.database.pool import check_dsn
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import JsonOption
from seapost.runtime.cli.output import Output, write_stderr
from seapost.runtime.signals import interruptible
from seapost.telemetry import logging


def demo(
    orders: Annotated[int, typer.Option("--orders", min=1, max=100_000, help="Number of orders to place.")] = 2_000,
    seed: Annotated[int, typer.Option("--seed", help="Seed of the kill schedule.")] = 1,
    dsn: Annotated[
        str | None,
        typer.Option("--dsn", metavar="DSN", help="Server for two temporary databases; by default an embedded one."),
    ] = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Turn orders in one database into invoices in another, while killing the producer and the workers.

    Exits with 7 unless every order has exactly one invoice. Ignores your settings and removes its databases afterwards.
    """
    from seapost.demo.run import run_demo  # noqa: PLC0415 - loads the dispatcher

    logging.configure("warning")
    write_stderr(f"Placing {orders:,} orders and billing them in a second database (seed {seed})")
    with interruptible():
        evidence = run_demo(orders=orders, seed=seed, dsn=dsn and check_dsn(dsn), report=write_stderr)
    counts = asdict(evidence)
    Output(as_json=as_json).emit(counts, "evidence: " + " ".join(f"{name}={count}" for name, count in counts.items()))
    return ExitCode.CHECK_FAILED if evidence.lost or evidence.surplus else ExitCode.DONE
