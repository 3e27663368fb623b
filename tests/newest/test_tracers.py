"""The real tracers change nothing. They patch libraries at start-up, so each gets an interpreter of its own."""

import subprocess
import sys

import pytest

from tests.kit.tree import ROOT
from tests.newest.tracers import LAUNCHERS, traced

# ddtrace causes both kinds of warning, which the suite would treat as errors.
OPTIONS = ("-q", "--tb=short", "-Wignore::DeprecationWarning", "-Wignore::pytest.PytestAssertRewriteWarning")
CASES = (
    "tests/newest/under_tracer.py",
    "tests/conformance/test_append.py::test_a_rollback_leaves_nothing",
    "tests/conformance/test_isolation.py::test_all_acts_in_one_request_over_http",
)


@pytest.mark.timeout(600)
@pytest.mark.parametrize("tracer", LAUNCHERS)
def test_delivery_is_exact_under_a_tracer(tracer):
    """The tracer exports the handlers' statements, which shows that it was active."""
    with traced(tracer) as (launcher, environment, exported):
        if not launcher.exists():
            pytest.skip(f"{launcher.name} is not installed; `make verify WHAT=newest` runs this test")
        command = [launcher, sys.executable, "-m", "pytest", *OPTIONS, *CASES]
        done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert any(b"insert into public.traced_rows" in body for body in exported)
