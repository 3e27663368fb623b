"""`make bench-publish`: put the reports of the last full runs into the documentation.

A quick or partial run is not published: its figures are too rough.
"""

from __future__ import annotations

import json
import shutil
import sys
from pathlib import Path
from typing import Final

from benchmarks.entrants import ROOT
from benchmarks.report import CHART

BUILT: Final = ROOT / "build" / "bench"
DOCUMENTATION: Final = ROOT / "docs"
PAGES: Final = {"report": "comparison.md", "handlers": "handlers.md"}


class NothingToPublish(Exception):
    """There is no report, or not one of a full run."""


def publish(built: Path, documentation: Path) -> list[Path]:
    """Copy each report whose last run was a full one; returns the files written.

    Raises:
        NothingToPublish: there is no such report.
    """
    written: list[Path] = []
    reason = "there is no report"
    for stem, target in PAGES.items():
        figures, page = built / f"{stem}.json", documentation / "benchmarks" / target
        if not figures.exists():
            continue
        if (name := json.loads(figures.read_text(encoding="utf-8"))["settings"]["name"]) != "full":
            reason = f"the last run was a {name} one"
            continue
        text = (built / f"{stem}.md").read_text(encoding="utf-8")
        page.parent.mkdir(parents=True, exist_ok=True)
        _ = page.write_text(text.replace(f"]({CHART})", f"](../assets/{CHART})"), encoding="utf-8")
        written.append(page)
        if CHART in text:
            written.append(shutil.copyfile(built / CHART, documentation / "assets" / CHART))
    if not written:
        message = f"{reason}; run `make bench` or `make bench-handlers` first"
        raise NothingToPublish(message)
    return written


def main() -> int:
    """Publish the last run; returns the exit code."""
    try:
        written = publish(BUILT, DOCUMENTATION)
    except NothingToPublish as error:
        print(error, file=sys.stderr)
        return 1
    for path in written:
        print(f"wrote {path.relative_to(ROOT)}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
