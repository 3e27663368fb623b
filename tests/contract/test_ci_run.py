"""The real `.ci/run`, with a make and other programs that only record their arguments."""

import os
import shutil
import subprocess

import pytest

from tests.kit.tree import ROOT

SERVERS = ("nginx", "nats-server", "rabbitmq-server", "redis-server", "chromium", "prometheus", "pgbouncer")
MAKE = 'shift; echo "$*" >>calls; [ "$1" != "$FAILING" ]'
SLOW = "test-slow PYTEST_ARGS=--sample=behaviours --durations=40"


@pytest.fixture
def run(tmp_path):
    """Run the script; give the finished process and the recorded calls."""
    programs = {f"bin/{name}": "" for name in (*SERVERS, "python3.15")}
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


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("full", ["", "1"])
def test_the_listed_parts_together_are_the_whole_gate(run, full):
    """So the workflow's jobs omit no step. Only the set-up is repeated."""
    whole, everything = run(FULL=full)
    parts = [run(part, FULL=full) for part in run("--list", FULL=full)[0].stdout.split()]
    assert {done.returncode for done in (whole, *(done for done, _ in parts))} == {0}
    setup = {"venv", "typescript", "build/python315/.installed"}
    steps = sorted(call for _, calls in parts for call in calls if call not in setup)
    assert sorted([*steps, *setup]) == sorted(everything)
    targets = {call.split()[0] for call in everything}
    repeats = {"archive-drill", "test-scenarios", "model", "test-size", "test-lowest", "test-pgbouncer", "orbit-demo"}
    assert targets & repeats == (repeats if full else set())
    assert ("parts left out: scenarios protocol lowest tracers pgbouncer demos drills\n" in whole.stdout) != bool(full)


def test_the_lowest_versions_run_when_their_lock_has_changed(run, tmp_path):
    """The comparison is with `main`."""
    (lock := tmp_path / "requirements/lowest.txt").parent.mkdir()
    lock.write_text("psycopg==3.2\n")
    for line in ("init -qb main", "add requirements", "-c user.name=a -c user.email=a@example.com commit -qm lock"):
        subprocess.run(["git", *line.split()], cwd=tmp_path, check=True)
    assert "lowest" not in run("--list")[0].stdout
    lock.write_text("psycopg==3.3\n")
    assert "lowest" in run("--list")[0].stdout


def test_parts_run_in_the_listed_order_after_what_they_need(run):
    """The trace follows the suites, and the suites follow the TypeScript build."""
    assert run("trace", "slow", "fast")[1] == ["venv", "typescript", "test", SLOW, "trace"]


@pytest.mark.parametrize(
    ("parts", "failing"), [((), "check"), ((), "contracts"), ((), "test"), (("demo",), "test-install")]
)
def test_a_failed_step_fails_the_run_but_does_not_end_it(run, parts, failing):
    """Also if it runs beside another step."""
    done, calls = run(*parts, FAILING=failing)
    assert (done.returncode, f"\nfailed: {failing}\n" in done.stdout) == (1, True)
    assert sorted(calls) == sorted(run(*parts)[1])


@pytest.mark.parametrize("part", ["fsat", "", "fast slow", "drill"])
def test_an_unknown_part_is_refused_before_anything_runs(run, part):
    """It would otherwise pass without a step."""
    done, calls = run("fast", part)
    assert (done.returncode, calls, "the parts are: checks fast" in done.stderr) == (2, [], True)
