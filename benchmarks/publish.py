"""`make bench WHAT=publish`: generate the figures of the manual and the README from the last full run."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path
from typing import Final

from benchmarks import capacity, headline, report
from benchmarks.chart import chart
from benchmarks.entrants import ROOT
from benchmarks.goals import goals_table
from benchmarks.report import CHART
from benchmarks.results import Results

BUILT: Final = ROOT / "build" / "bench"
BEGIN: Final = "<!-- begin: make bench WHAT=publish -->"
END: Final = "<!-- end: make bench WHAT=publish -->"


class NothingToPublish(Exception):
    """There is no complete full run, or a page has no place for its figures."""


def write(results: Results, folder: Path) -> None:
    """Save the raw figures, then the pages made from them. The page of goals is written only here."""
    results.save(folder)
    for name, text in _pages(results).items():
        _ = (folder / name).write_text(text, encoding="utf-8")


def publish(built: Path, root: Path, *, force: bool = False) -> list[Path]:
    """Update the documentation under `root`; returns the files written.

    Raises:
        NothingToPublish: nothing was written.
    """
    results = Results.load(built)
    if results is None:
        raise NothingToPublish("there is no report; run `make bench` first")
    if results.settings.name != "full" and not force:
        raise NothingToPublish(f"the last run was a {results.settings.name} one; run `make bench` first")
    if results.pending and not force:
        raise NothingToPublish(f"the run is incomplete; run `python -m benchmarks {' '.join(results.pending)}` first")
    pages, folder = _pages(results), root / "docs" / "benchmarks"
    figures = pages["results.md"].replace(f"]({CHART})", f"](../assets/{CHART})")
    files = {
        folder / "results.md": _filled(folder / "results.md", figures),
        folder / "scaling.md": _filled(folder / "scaling.md", pages["scaling.md"]),
        root / "docs" / "assets" / CHART: pages[CHART],
        root / "README.md": _filled(root / "README.md", headline.summary(results)),
    }
    for path, text in files.items():
        _ = path.write_text(text, encoding="utf-8")
    return list(files)


def _pages(results: Results) -> dict[str, str]:
    scaling = f"No figures ({results.failures.get('scaling', 'not run')})."
    if results.components:
        scaling = f"{results.provenance}\n\n{capacity.figures(results.components)}"
    return {
        "results.md": report.page(results),
        "goals.md": f"# Goals\n\n{results.provenance}\n\n{goals_table(results)}\n",
        "scaling.md": scaling,
        CHART: chart(results),
    }


def _filled(page: Path, figures: str) -> str:
    before, _, rest = page.read_text(encoding="utf-8").partition(BEGIN)
    _, end, after = rest.partition(END)
    if not end:
        raise NothingToPublish(f"{page.name} must contain the lines {BEGIN} and {END}")
    return f"{before}{BEGIN}\n\n{figures}\n\n{END}{after}"


def main(arguments: list[str] | None = None) -> int:
    """Publish the last run; returns the exit code."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.publish")
    _ = parser.add_argument("folder", nargs="?", type=Path, default=BUILT, help="of the run (default build/bench)")
    _ = parser.add_argument("--force", action="store_true", help="accept a short or incomplete run; the pages say so")
    options = parser.parse_args(arguments)
    try:
        written = publish(options.folder, ROOT, force=options.force)
    except (NothingToPublish, ValueError) as error:
        print(error, file=sys.stderr)
        return 1
    for path in written:
        print(f"wrote {path.relative_to(ROOT)}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
