"""`make bench WHAT=publish`: generate the figures of the manual and the README from the last full run."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path
from typing import Final

from benchmarks import capacity, headline, report
from benchmarks.chart import chart
from benchmarks.entrants import CELERY_ON_REDIS, ROOT
from benchmarks.formatting import UNCONVERGED, table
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


def publish_celery(built: Path, root: Path) -> list[Path]:
    """Replace only Celery's figures, and mark them as those of a separate run; returns the files written.

    Raises:
        NothingToPublish: nothing was written.
    """
    results = Results.load(built)
    if results is None or results.celery is None or results.settings.name != "full":
        raise NothingToPublish("there are no figures of Celery at full size; run `make bench SECTIONS=celery` first")
    if any(one.failures for one in results.celery.workloads.values()):
        raise NothingToPublish("a workload of Celery failed; repeat `make bench SECTIONS=celery`")
    page, readme = root / "docs" / "benchmarks" / "results.md", root / "README.md"
    before, heading, after = _figures(page).partition(report.AFTER_CELERY)
    if not heading:
        raise NothingToPublish(f"{page.name} has no figures of a full run; run `make bench` first")
    section = report.celery_section(results, is_separate=True)
    kept = _figures(readme).partition(f"\n| {CELERY_ON_REDIS.name}")[0].splitlines()
    note = " ([separate run](docs/benchmarks/results.md#celerys-tasks))"
    rows = table((), headline.celery_rows(results, note)).splitlines()[2:]
    rows = [row.replace(UNCONVERGED, "did not converge") for row in rows]  # the table's opening may not explain it
    files = {
        page: _filled(page, f"{before.partition(report.CELERY_HEADING)[0]}{section}\n\n{heading}{after}"),
        readme: _filled(readme, "\n".join(kept + rows)),
    }
    for path, text in files.items():
        _ = path.write_text(text, encoding="utf-8")
    return list(files)


def _figures(page: Path) -> str:
    return page.read_text(encoding="utf-8").partition(BEGIN)[2].partition(END)[0].strip()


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
    _ = parser.add_argument("--celery", action="store_true", help="publish only that section, as a separate run")
    options = parser.parse_args(arguments)
    try:
        if options.celery:
            written = publish_celery(options.folder, ROOT)
        else:
            written = publish(options.folder, ROOT, force=options.force)
    except (NothingToPublish, ValueError) as error:
        print(error, file=sys.stderr)
        return 1
    for path in written:
        print(f"wrote {path.relative_to(ROOT)}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
