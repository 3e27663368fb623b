"""Logging neither raises nor blocks, whatever has happened to its stream."""

import io
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from seapost.telemetry import logging

PROGRAM = """
import logging as standard, sys
from seapost.telemetry import libraries, logging, sink
libraries.adopt_library_logs()
sink.FLUSH_SECONDS_MAX = float(sys.argv[2])
for number in range(int(sys.argv[1])):
    logging.get_logger("test").info("counted", number=number, text="x" * 2000)
standard.getLogger("uvicorn").warning("last")
"""


def run(stderr, *, records, flush_seconds):
    """Log in a new process."""
    command = [sys.executable, "-c", PROGRAM, str(records), str(flush_seconds)]
    return subprocess.run(command, stderr=stderr, timeout=30, check=False)


@pytest.mark.parametrize("fault", ["closed pipe", "unread pipe", "full device"])
def test_a_process_finishes_despite_its_standard_error(fault):
    """It logs more than the pipe and the queue hold, and exits with 0."""
    if fault == "full device" and not Path("/dev/full").exists():
        pytest.skip("this system has no /dev/full")
    reading, writing = os.pipe()
    with os.fdopen(reading) as reader, os.fdopen(writing, "w") as pipe:
        if fault == "closed pipe":
            reader.close()
        with Path("/dev/full").open("w") if fault == "full device" else pipe as stderr:
            assert run(stderr, records=2500, flush_seconds=0.05).returncode == 0


def test_a_pipe_that_is_read_gets_every_line_in_order():
    """Queued lines are written before the process exits."""
    *records, last = run(subprocess.PIPE, records=500, flush_seconds=20).stderr.splitlines()
    assert ([json.loads(one)["number"] for one in records], last) == (list(range(500)), b"last")


def test_lost_records_are_counted_when_the_stream_recovers():
    """A reader of the log can tell that it has a gap."""
    log, broken, working = logging.get_logger("test"), io.StringIO(), io.StringIO()
    broken.close()
    try:
        for stream in (io.StringIO(), broken, broken, working):
            logging.configure(stream=stream)
            log.info("something")
    finally:
        logging.configure()
    report = json.loads(working.getvalue().splitlines()[1])
    assert (report["event"], report["records"]) == ("log.records_dropped", 2)
