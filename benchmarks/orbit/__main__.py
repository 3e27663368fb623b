"""`python -m benchmarks.orbit [--quick]`: Orbit's chapter alone, into build/bench/orbit.md and orbit.json."""

import argparse
import json
import os
import sys
from typing import Final

from benchmarks import machine
from benchmarks.entrants import ROOT
from benchmarks.orbit import customers
from benchmarks.orbit.chapter import chapter
from benchmarks.orbit.plan import FULL, QUICK, measure
from seapost.telemetry import logging

OUTPUT: Final = ROOT / "build" / "bench"


def main(arguments: list[str] | None = None) -> int:
    """Measure and write."""
    parser = argparse.ArgumentParser(prog="benchmarks.orbit")
    parser.add_argument("--quick", action="store_true", help="a minute; only to see that everything runs")
    options = parser.parse_args(arguments)
    logging.configure("error")
    shape = machine.shape()
    figures = measure(
        QUICK if options.quick else FULL, os.environ.get("BENCH_DSN"), lambda text: print(text, file=sys.stderr)
    )
    sections = [chapter(figures)]
    if sys.platform == "linux" and not os.environ.get("BENCH_DSN"):  # it reads PostgreSQL's CPU time from /proc
        sections.append(customers.report(rounds=1, seconds=1) if options.quick else customers.report())
    OUTPUT.mkdir(parents=True, exist_ok=True)
    heading = "# Orbit\n\n" + ", ".join(f"{name}: {value}" for name, value in shape.items())
    (OUTPUT / "orbit.md").write_text("\n\n".join([heading, *sections]) + "\n", encoding="utf-8")
    document = {"machine": shape, **figures.document()}
    (OUTPUT / "orbit.json").write_text(json.dumps(document, indent=1) + "\n", encoding="utf-8")
    print(f"the report is {(OUTPUT / 'orbit.md').relative_to(ROOT)}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
