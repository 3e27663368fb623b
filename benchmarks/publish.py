"""`make bench WHAT=publish`: generate the figures of the manual, `design/` and the README from the last full run."""

import argparse
import shlex
import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from benchmarks import capacity, headline, report
from benchmarks.chart import chart
from benchmarks.entrants import ROOT
from benchmarks.goals import goals_table
from benchmarks.report import CHART
from benchmarks.results import Results
from benchmarks.rounds import Rounds

BUILT: Final = ROOT / "build" / "bench"
MANUAL: Final = "docs/background/benchmarks.md"
RESULTS: Final = "design/benchmark-results.md"
SCALING: Final = "design/scaling.md"
BEGIN: Final = "<!-- begin: make bench WHAT=publish -->"
END: Final = "<!-- end: make bench WHAT=publish -->"


@dataclass(frozen=True, slots=True)
class Part:
    """Sections that can be published without the rest of a run, and their place on the page."""

    sections: str
    workloads: Callable[[Results], Iterable[Rounds]]
    text: Callable[..., str]
    next_heading: str


PARTS: Final = {
    "tasks": Part(
        report.TASK_SECTIONS,
        lambda run: (run.tasks | (run.redis.workloads if run.redis else {})).values(),
        report.tasks_sections,
        report.CELERY_HEADING,
    ),
    "celery": Part(
        "celery",
        lambda run: run.celery.workloads.values() if run.celery else (),
        report.celery_section,
        report.AFTER_CELERY,
    ),
}


class NothingToPublish(Exception):
    """There is no complete full run, or a page has no place for its figures."""


def write(results: Results, folder: Path) -> None:
    """Save the raw figures, then the pages made from them. The page of goals is written only here."""
    results.save(folder)
    for name, text in _pages(results).items():
        (folder / name).write_text(text, encoding="utf-8")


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
    pages = _pages(results)
    overview = pages["overview.md"].replace(f"]({CHART})", f"](../assets/{CHART})")
    files = {
        root / RESULTS: _filled(root / RESULTS, pages["results.md"]),
        root / SCALING: _filled(root / SCALING, pages["scaling.md"]),
        root / MANUAL: _filled(root / MANUAL, f"{headline.figures(results)}\n\n{overview}"),
        root / "docs" / "assets" / CHART: pages[CHART],
        root / "README.md": _filled(root / "README.md", headline.summary(results)),
    }
    return _written(files)


def publish_part(built: Path, root: Path, name: str) -> list[Path]:
    """Replace only the figures of one of `PARTS`, and mark them as those of a separate run; returns the files written.

    Raises:
        NothingToPublish: nothing was written.
    """
    part, results = PARTS[name], Results.load(built)
    command = f"make bench SECTIONS={shlex.quote(part.sections)}"
    if results is None or results.settings.name != "full":
        raise NothingToPublish(f"there is no run at full size; run `{command}` first")
    sections = {f"section {one}" for one in part.sections.split()}
    failures = [f"{what}: {reason}" for what, reason in results.problems() if what in sections]
    failures += [f"{what}: {reason}" for one in part.workloads(results) for what, reason in one.failures.items()]
    if failures:
        raise NothingToPublish(f"{failures[0]}; repeat `{command}`")
    page, manual, readme = root / RESULTS, root / MANUAL, root / "README.md"
    before, heading, after = _figures(page).partition(part.next_heading)
    if not heading:
        raise NothingToPublish(f"{page.name} has no figures of a full run; run `make bench` first")
    text = part.text(results, is_separate=True)
    files = {page: _filled(page, f"{before.partition(text.splitlines()[0])[0]}{text}\n\n{heading}{after}")}
    if part.sections == report.TASK_SECTIONS:
        overview = "".join(_figures(manual).partition(report.OVERVIEW_HEADING)[1:])
        files[manual] = _filled(manual, f"{headline.figures(results)}\n\n{overview}")
        files[readme] = _filled(readme, headline.summary(results))
    return _written(files)


def _written(files: dict[Path, str]) -> list[Path]:
    for path, text in files.items():
        path.write_text(text, encoding="utf-8")
    return list(files)


def _figures(page: Path) -> str:
    return page.read_text(encoding="utf-8").partition(BEGIN)[2].partition(END)[0].strip()


def _pages(results: Results) -> dict[str, str]:
    scaling = f"No figures ({results.failures.get('scaling', 'not run')})."
    if results.components:
        scaling = f"{results.provenance()}\n\n{capacity.figures(results.components)}"
    return {
        "results.md": report.page(results),
        "overview.md": report.overview(results),
        "goals.md": f"# Goals\n\n{results.provenance()}\n\n{goals_table(results)}\n",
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
    parser.add_argument("folder", nargs="?", type=Path, default=BUILT, help="of the run (default build/bench)")
    parser.add_argument("--force", action="store_true", help="accept a short or incomplete run; the pages say so")
    parser.add_argument("--only", choices=PARTS, help="publish only these figures, as a separate run")
    options = parser.parse_args(arguments)
    try:
        if options.only:
            written = publish_part(options.folder, ROOT, options.only)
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
