"""`python -m benchmarks [SECTION...]`: measure, and save the results and pages after each section."""

import argparse
import sys
import time
import traceback
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from benchmarks import headline, machine
from benchmarks.entrants import interpreter_mismatch
from benchmarks.goals import goals_table
from benchmarks.publish import BUILT, write
from benchmarks.results import Results
from benchmarks.sections import SECTIONS, Section
from benchmarks.settings import SMOKE, Settings
from seapost.telemetry import logging


def main(arguments: list[str] | None = None) -> int:
    """Run the sections. A missed goal or a failed system is reported, and does not change the exit code."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks")
    names = ", ".join(SECTIONS)
    parser.add_argument("sections", nargs="*", metavar="SECTION", help=f"replace only these in the last run: {names}")
    size = parser.add_mutually_exclusive_group()
    size.add_argument("--quick", action="store_true", help="smaller workloads; ratios are rough")
    size.add_argument("--smoke", action="store_true", help="tiny workloads, to check that everything runs")
    options = parser.parse_args(arguments)
    if unknown := [name for name in options.sections if name not in SECTIONS]:
        parser.error(f"SECTION must be one of {names}, not {unknown[0]!r}")
    if mismatch := interpreter_mismatch():
        parser.error(mismatch)
    try:
        settings = SMOKE if options.smoke else Settings.from_environment(quick=options.quick)
        folder = BUILT if settings.name == "full" else BUILT / settings.name
        results = starting_point(settings, Results.load(folder) if options.sections else None)
    except ValueError as error:
        parser.error(str(error))
    logging.configure("error")
    measure({name: SECTIONS[name] for name in options.sections or SECTIONS}, settings, results, folder)
    print(f"{headline.summary(results)}\n\n{goals_table(results)}")
    for name, reason in results.problems():
        print(f"{name}: {reason}")
    print(f"the reports are in {folder}")
    return 0


def starting_point(settings: Settings, saved: Results | None) -> Results:
    """The saved run or a new one. Raises ValueError when new figures would not be comparable with the saved ones."""
    new = Results(machine.shape(), replace(settings, dsn=settings.dsn and "given"), pending=list(SECTIONS))
    if saved is not None and (
        saved.settings != new.settings or any(saved.machine[one] != new.machine[one] for one in ("python", "seapost"))
    ):
        message = "the saved run has other sizes, or another Python or Seapost; use the same, or delete its folder"
        raise ValueError(message)
    return saved or new


def measure(sections: Mapping[str, Section], settings: Settings, results: Results, folder: Path) -> None:
    """Run each section; one that fails is named in the report and stops no other."""
    started = time.monotonic()

    def say(text: str) -> None:
        print(f"{time.monotonic() - started:7.1f} s  {text}", file=sys.stderr, flush=True)

    for name, section in sections.items():
        say(f"section {name}")
        results.failures.pop(name, None)
        try:
            section(settings, results, say)
        except Exception as error:  # noqa: BLE001 - reported in the results
            traceback.print_exc()
            results.failures[name] = f"failed: {type(error).__name__}: {error}".splitlines()[0]
        results.pending = [other for other in results.pending if other != name]
        write(results, folder)
    say("done")


if __name__ == "__main__":
    sys.exit(main())
