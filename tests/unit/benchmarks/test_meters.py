"""The CPU time that the benchmarks attribute to a system."""

import subprocess
import sys

import pytest

from benchmarks import meters

BURN = """
import sys, time
while time.process_time() < 0.2:
    pass
print(time.process_time(), flush=True)
sys.stdin.readline()
"""


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
def test_a_grandchild_counts_while_it_runs_and_after_it_has_ended():
    """Dramatiq's and Taskiq's workers are children of a fork server. The worker's own clock is the oracle."""
    server = '"$0" -c "$1"; echo ended; read line'
    command = ["sh", "-c", 'sh -c "$2" "$0" "$1"; exit', sys.executable, BURN, server]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as supervisor:
        used = float(supervisor.stdout.readline())
        assert len(meters.family(supervisor.pid)) == 3
        assert meters.tree_cpu_seconds(supervisor.pid) == pytest.approx(used, abs=0.1)
        print(file=supervisor.stdin, flush=True)
        assert supervisor.stdout.readline() == "ended\n"
        assert meters.tree_cpu_seconds(supervisor.pid) == pytest.approx(used, abs=0.1)
