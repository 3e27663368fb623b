"""Draws tables, progress bars and live displays on a terminal. The caller escapes all text.

This module is slow to import, so `output` loads it only for a terminal.
"""

from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager

from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.live import Live
from rich.progress import (
    BarColumn,
    MofNCompleteColumn,
    Progress,
    SpinnerColumn,
    TaskID,
    TextColumn,
    TimeRemainingColumn,
)
from rich.table import Table
from rich.text import Text


class ShownBar:
    """A progress bar on a terminal, whose total can be set later."""

    def __init__(self, progress: Progress, task: TaskID) -> None:
        self._progress = progress
        self._task = task

    def __call__(self, steps: int = 1) -> None:
        """Add completed steps."""
        self._progress.advance(self._task, steps)

    def total(self, steps: int) -> None:
        """Set the total number of steps."""
        self._progress.update(self._task, total=steps)


@contextmanager
def bar(description: str, total: int | None) -> Generator[ShownBar]:
    """A bar with the time left, or a spinner without a total, on standard error."""
    parts = (SpinnerColumn(), TextColumn("{task.description}", markup=False))
    counted = () if total is None else (BarColumn(), MofNCompleteColumn(), TimeRemainingColumn())
    with Progress(*parts, *counted, console=Console(stderr=True), transient=True) as progress:
        yield ShownBar(progress, progress.add_task(description, total=total))


@contextmanager
def picture() -> Generator[Callable[[str], None]]:
    """Yield a function that replaces the displayed text."""
    with Live(auto_refresh=False) as live:
        yield lambda text: live.update(Text.from_ansi(text), refresh=True)


def table(columns: Sequence[str], rows: Sequence[Sequence[str]], title: str | None) -> str:
    """A table as wide as the terminal."""
    console = Console(markup=False, highlight=False, emoji=False)
    shown = Table(
        title=None if title is None else Text(title),
        title_justify="left",
        box=SIMPLE_HEAD,
        padding=(0, 1, 0, 0),
        pad_edge=False,
    )
    for column in columns:
        shown.add_column(Text(column), overflow="fold", min_width=len(column))
    for row in rows:
        shown.add_row(*(Text(cell) for cell in row))
    with console.capture() as captured:
        console.print(shown)
    return captured.get()
