"""The real `.ci/run`, with a make and other programs that only record their arguments."""

import os
import shutil
import subprocess

import pytest

from tests.kit.tree import ROOT

SERVERS = ("nginx", "nats-server", "rabbitmq-server", "chromium", "prometheus", "pgbouncer")
MAKE = 'shift; echo "$*" >>calls; echo "$PYTHON" >python; [ "$1" != "$FAILING" ]'
SLOW = "test-slow PYTEST_ARGS=--sample=behaviours --durations=40"


@pytest.fixture
def run(tmp_path):
    """Run the script; give the finished process and the recorded calls."""
    programs = {f"bin/{name}": "" for name in (*SERVERS, "python3.14", "micromamba")}
    programs |= {"bin/make": MAKE, ".venv/bin/python": "", ".ci/orbit-typescript": "echo typescript >>calls"}
    for name, code in programs.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"#!/bin/sh\n{code}\n")
        (tmp_path / name).chmod(0o755)
    script = shutil.copy(ROOT / ".ci/run", tmp_path / ".ci")

    def run(*arguments, **variables):
        (tmp_path / "calls").write_text("")
        environment = {"PATH": f"{tmp_path}/bin:{os.environ['PATH']}", **variables}
        done = subprocess.run([script, *arguments], env=environment, capture_output=True, text=True, check=False)
        return done, (tmp_path / "calls").read_text().splitlines()

    return run


@pytest.mark.parametrize("full", ["", "1"])
def test_the_listed_parts_together_are_the_whole_gate(run, full):
    """So the workflow's jobs omit no step. Only the set-up is repeated."""
    whole, everything = run(FULL=full)
    parts = [run(part, FULL=full) for part in run("--list", FULL=full)[0].stdout.split()]
    assert {done.returncode for done in (whole, *(done for done, _ in parts))} == {0}
    setup = {"venv", "typescript", "build/lowest/.installed"}
    steps = sorted(call for _, calls in parts for call in calls if call not in setup)
    assert sorted([*steps, *setup]) == sorted(everything)
    assert any(call.startswith("archive-drill") for call in everything) == bool(full)


def test_parts_run_in_the_listed_order_after_what_they_need(run):
    """The trace follows the suites, and the suites follow the TypeScript build."""
    assert run("trace", "slow", "fast")[1] == ["venv", "typescript", "test", SLOW, "trace"]


@pytest.mark.parametrize(
    ("parts", "failing"), [((), "check"), ((), "model"), ((), "test"), (("demos",), "test-install")]
)
def test_a_failed_step_fails_the_run_but_does_not_end_it(run, parts, failing):
    """Also if it runs beside another step."""
    done, calls = run(*parts, FAILING=failing)
    assert (done.returncode, f"\nfailed: {failing}\n" in done.stdout) == (1, True)
    assert sorted(calls) == sorted(run(*parts)[1])


@pytest.mark.parametrize("part", ["fsat", "", "fast slow", "drills"])
def test_an_unknown_part_is_refused_before_anything_runs(run, part):
    """It would otherwise pass without a step."""
    done, calls = run("fast", part)
    assert (done.returncode, calls, "the parts are: checks fast" in done.stderr) == (2, [], True)


def test_a_missing_python_3_14_is_a_named_skip(run, tmp_path):
    """A version manager's shim may exist without that version."""
    assert run("newest")[1] == ["venv", "test-newest NEWEST_PYTHON=python3.14"]
    (tmp_path / "bin/python3.14").write_text("#!/bin/sh\nexit 127\n")
    done, calls = run("newest")
    assert (done.returncode, calls, "skipped: test-newest (Python 3.14 is not" in done.stdout) == (0, ["venv"], True)


def test_a_named_python_is_used(run, tmp_path):
    """Otherwise every job of the workflow would test the distribution's Python."""
    run("trace", PYTHON="python3.13")
    assert (tmp_path / "python").read_text() == "python3.13\n"
