"""Windows, simulated by removing the POSIX names after the libraries have loaded."""

import subprocess
import sys

import pytest

WINDOWS = """
import os, select, signal, sys
import aiohttp, asyncpg, concurrent.futures.thread, django.db, django.urls, psycopg_pool, pydantic
import prometheus_client, rich.console, sqlalchemy.ext.asyncio, typer, uuid_utils
del os.fork, os.register_at_fork, select.poll, signal.SIGHUP
sys.modules.update(fcntl=None, pwd=None)
sys.platform = "win32"
"""
SENTENCE = "Seapost's commands and workers run on Linux and macOS; on Windows, run them in WSL.\n"


def on_windows(code):
    """Run the code in a new interpreter."""
    return subprocess.run([sys.executable, "-c", WINDOWS + code], capture_output=True, text=True, check=False)


def test_append_imports_and_the_worker_says_where_it_runs():
    """The adapters import too."""
    done = on_windows(
        "from seapost import append; from seapost.adapters import asyncpg, django, sqlalchemy\n"
        "print('imported'); from seapost.runtime import Worker"
    )
    assert (done.stdout, done.stderr.endswith(f"ImportError: {SENTENCE}")) == ("imported\n", True), done.stderr


@pytest.mark.parametrize("program", ["seapost", "orbit", "oceanway"])
def test_a_command_says_where_it_runs(program):
    """In one sentence, without a traceback."""
    done = on_windows(f"from {program}.cli.main import main; main()")
    assert (done.returncode, done.stderr) == (1, f"{program}: {SENTENCE}")
