"""The progress lines of a demo without a terminal."""

import io

from rich.console import Console

from seapost.harness import LiveProgress, progress


def test_an_incident_is_printed_once(monkeypatch):
    """On the next line that is due, even if it was first reported between two lines."""
    view = LiveProgress(Console(file=(said := io.StringIO()), force_terminal=False))
    monkeypatch.setattr(progress, "LINE_SECONDS", float("inf"))
    view.line("not due", "SIGKILL a")
    monkeypatch.setattr(progress, "LINE_SECONDS", 0)
    for done, note in enumerate(["SIGKILL a", "SIGKILL a", "SIGKILL b", "SIGKILL b", ""]):
        view.line(str(done), note)
    assert said.getvalue().splitlines() == ["0; SIGKILL a", "1", "2; SIGKILL b", "3", "4"]
