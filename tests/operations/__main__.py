"""Plays many seeds: `python -m tests.operations --seed 1 --seeds 200`. Exits with 1 if any fails."""

import argparse
import io
import logging
import os
import sys
import traceback
import warnings
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from multiprocessing import get_context

from seapost.telemetry.logging import configure
from seapost.testing.databases import serve_databases
from tests.kit.certificates import skip_public_roots
from tests.operations.machine import STEPS, play


def main() -> int:
    """Divide the seeds among processes, each with its own server."""
    parser = argparse.ArgumentParser(prog="python -m tests.operations", description="Play random operator actions.")
    parser.add_argument("--seed", type=int, default=1, help="the first seed")
    parser.add_argument("--seeds", type=int, default=200, help="the number of seeds")
    parser.add_argument("--steps", type=int, default=STEPS, help="actions per seed")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="the number of processes")
    parser.add_argument("--shrink", action="store_true", help="shorten a failing history; takes up to five minutes")
    parser.add_argument("--projection", action="store_true", help="add a projection and a backfill to each history")
    options = parser.parse_args()
    if min(options.seeds, options.steps, options.jobs) < 1:
        parser.error("--seeds, --steps and --jobs must be at least 1")
    seeds, jobs = range(options.seed, options.seed + options.seeds), min(options.jobs, options.seeds)
    with ProcessPoolExecutor(jobs, get_context("fork")) as pool:  # a new interpreter cannot import this module
        shares = pool.map(partial(_play_all, options), [seeds[job::jobs] for job in range(jobs)])
        failed = sorted(number for share in shares for number in share)
    _say(f"{len(seeds) - len(failed)} of {len(seeds)} seeds passed" + (f"; failed: {failed}" if failed else ""))
    return 1 if failed else 0


def _play_all(options: argparse.Namespace, seeds: range) -> list[int]:
    skip_public_roots()
    warnings.filterwarnings("ignore", "Do not use the `random` module")  # connection pools do, in their threads
    logging.getLogger("psycopg.pool").setLevel(logging.ERROR)  # it warns of each connection that a freeze replaces
    failed = []
    with serve_databases() as server:
        for number in seeds:
            configure("warning", log := io.StringIO())
            try:
                play(server, number, steps=options.steps, shrink=options.shrink, projection=options.projection)
                _say(f"seed {number} passed")
            except Exception:  # noqa: BLE001 - the other seeds go on
                failed.append(number)
                _say(f"{log.getvalue()}{traceback.format_exc()}seed {number} failed")
    return failed


def _say(text: str) -> None:
    print(text, flush=True)  # noqa: T201


if __name__ == "__main__":
    sys.exit(main())
