"""A program that is told to end in the middle of its run must leave nothing behind."""

import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import Final

from seapost.runtime.cli.program import INTERRUPTED
from tests.kit.commands import environment
from tests.kit.database import open_directory
from tests.kit.eventually import eventually
from tests.kit.tree import ROOT

START_SECONDS_MAX: Final = 60.0


def check_interruption(*arguments: str, started: str) -> None:
    """Send SIGTERM to a Python program of ours: exit code 130, no process of its own left, and no file.

    Args:
        arguments: of the interpreter.
        started: a pattern for a file in the temporary folder that shows how far the program has come.
    """
    folder = open_directory()
    process = subprocess.Popen(
        [sys.executable, *arguments],
        cwd=ROOT,
        env=environment({"TMPDIR": str(folder)}),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
    )
    try:
        eventually(lambda: list(folder.glob(started)), what=started, deadline_seconds=START_SECONDS_MAX)
        process.send_signal(signal.SIGTERM)
        output, _ = process.communicate(timeout=60)
        assert process.returncode == INTERRUPTED, output
        assert list(folder.iterdir()) == [], (list(folder.rglob("*"))[:10], output)
        assert not _processes_of(folder)
    finally:
        process.kill()
        process.communicate(timeout=60)
        shutil.rmtree(folder, ignore_errors=True)


def _processes_of(folder: Path) -> list[str]:
    """Processes whose command line names the folder."""
    found: list[str] = []
    for entry in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            text = entry.read_bytes().replace(b"\0", b" ").decode(errors="replace")
        except OSError:
            continue
        if str(folder) in text:
            found.append(text)
    return found
