"""Live progress: bars on a terminal, and a line every few seconds in a log."""

import time
from typing import Final, Self

from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TaskID, TextColumn, TimeElapsedColumn

__all__ = ["LiveProgress"]

LINE_SECONDS: Final = 5.0


class LiveProgress:
    """A display that is active inside a `with` block."""

    def __init__(self, console: Console) -> None:
        self._console = console
        self._printed_at = 0.0
        self._printed_note = ""
        self._bars: dict[str, TaskID] = {}
        self._progress = Progress(
            TextColumn("{task.description:<13}"),
            BarColumn(bar_width=36),
            MofNCompleteColumn(),
            TimeElapsedColumn(),
            TextColumn("{task.fields[note]}", style="yellow"),
            console=console,
            transient=True,
            disable=not console.is_terminal,
        )

    def __enter__(self) -> Self:
        self._progress.start()
        return self

    def __exit__(self, *_exception: object) -> None:
        self._progress.stop()

    def bar(self, name: str, done: int, total: int, note: str = "") -> None:
        """Add or update a bar. A total of 0 means unknown."""
        if name not in self._bars:
            self._bars[name] = self._progress.add_task(name, total=None, note="")
        self._progress.update(self._bars[name], completed=done, total=total or None, note=note)

    def line(self, summary: str, note: str) -> None:
        """Print the summary if there is no terminal and the next line is due, with the note if it is new."""
        now = time.monotonic()
        if not self._console.is_terminal and now - self._printed_at >= LINE_SECONDS:
            self._printed_at = now
            self._console.print(f"{summary}; {note}" if note and note != self._printed_note else summary)
            self._printed_note = note
