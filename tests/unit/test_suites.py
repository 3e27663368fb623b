"""The division of the tests among `make test`, `make test-slow`, `make test-alone`, the scenarios and `make check`."""

import json
import os
import re
import shutil
import subprocess
import sys

import pytest

from tests.kit import costs
from tests.kit.suites import ESSENTIAL, ON_EVERY_DRIVER, SUITE_OF, TESTS, divide, selection

MATRIX = """
import pytest

@pytest.fixture(params=["lean", "strict"])
def each_guard_database(): ...

@pytest.mark.parametrize("kind", ["sync", "async", "projection"])
@pytest.mark.parametrize("fault", ["cut", "full", "kill"])
def test_it(kind, fault, each_guard_database): ...
"""
STORED = """
import pytest

@pytest.mark.parametrize("release", ["0.2.0", "0.3.0", "0.9.0", "0.10.0"])
def test_it(release): ...
"""
BUSY_CHILD = """
import subprocess, sys

def test_it():
    subprocess.run([sys.executable, "-c", "import time\\nwhile time.process_time() < 0.3: pass"], check=True)
"""


def test_every_entry_names_existing_tests():
    """A renamed test would otherwise leave the default run unnoticed, and a target would fail only in CI."""
    for entry in [*SUITE_OF, *ESSENTIAL]:
        path, _, function = entry.partition("::")
        assert (TESTS / path).exists(), entry
        assert function or SUITE_OF.get(entry) != "fast", entry
        if function:
            assert re.search(rf"(?m)^(async )?def {function}\(", (TESTS / path).read_text(encoding="utf-8")), entry
    targets = (TESTS.parent / "tasks.mk").read_text(encoding="utf-8")
    for path, function in re.findall(r"\btests/([\w/]+\.py)(?:::(\w+))?", targets):
        assert f"def {function}" in (TESTS / path).read_text(encoding="utf-8"), path
    conformance = "".join(path.read_text(encoding="utf-8") for path in (TESTS / "conformance").glob("test_*.py"))
    assert [name for name in ON_EVERY_DRIVER if f"def {name}(" not in conformance] == []


def project(folder, files):
    """Write these files under `tests`, beside the real plugins. Return a function that runs pytest there."""
    for name, text in {"suites.toml": "", "costs.json": "{}", "kit/__init__.py": "", **files}.items():
        (folder / "tests" / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / "tests" / name).write_text(text, encoding="utf-8")
    (folder / "pytest.ini").touch()
    for name in ("costs.py", "meter.py", "suites.py"):
        shutil.copy(TESTS / "kit" / name, folder / "tests" / "kit")

    def run(*options):
        command = [sys.executable, "-m", "pytest", "-p", "tests.kit.suites", "-p", "xdist", "-v", *options]
        env = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        return subprocess.run(command, cwd=folder, env=env, capture_output=True, text=True, check=True).stdout

    return run


def test_a_sample_skips_no_distinct_behaviour_and_says_how_much_it_skips(tmp_path):
    """Each fault runs once in the two suites together, on some driver, and on each kind of inbox."""
    listed = "fast = ['conformance/test_new.py::test_it']"
    run = project(tmp_path, {"conformance/test_new.py": MATRIX, "suites.toml": listed})
    fast, slow = run("--suite=fast"), run("--suite=slow", "--sample=behaviours", "-n1")
    cases = re.findall(r"PASSED \S+\[(.*)\]", slow) + re.findall(r"\[(\S+)\] PASSED", fast)
    found = [sorted(set(case.split("-")) - {"sync", "async", "lean", "strict"}) for case in cases]
    faults = ["cut", "full", "kill"]
    assert sorted(found) == sorted([[one] for one in faults] + [[one, "projection"] for one in faults])
    assert "not run: the variations" in fast
    assert "not run: --sample=behaviours skipped 12 cases" in slow


def test_fast_imports_only_the_unit_tests_and_the_files_of_main_paths(tmp_path):
    """`broad` adds the first test of every file."""
    two = "def test_a(): ...\ndef test_b(): ..."
    files = dict.fromkeys(["unit/test_unit.py", "db/test_main.py", "db/test_other.py"], two)
    run = project(tmp_path, files | {"suites.toml": "fast = ['db/test_main.py::test_b']"})

    def passed(suite):
        return {"-".join(one) for one in re.findall(r"test_(\w+).py::test_(\w) PASSED", run(f"--suite={suite}"))}

    assert passed("broad") == {"unit-a", "unit-b", "main-a", "main-b", "other-a"}
    (tmp_path / "tests/db/test_other.py").write_text("raise ImportError", encoding="utf-8")
    assert passed("fast") == {"unit-a", "unit-b", "main-b"}


def test_slow_runs_a_files_first_case_outside_the_budget_and_the_sample(tmp_path):
    """The budget allows one further case."""
    dear = json.dumps({"conformance/test_new.py": {"test_it": 1.4}})
    run = project(tmp_path, {"conformance/test_new.py": MATRIX, "costs.json": dear})
    (first,) = re.findall(r"\S+ PASSED", run("--suite=broad"))
    slow = run("--suite=slow", "--sample=behaviours")
    assert first in slow
    assert " 2 passed" in slow


def test_a_file_keeps_its_first_test_that_is_neither_slow_nor_alone():
    """A listed test is kept too, and a real-time test is in no other suite, wherever it is."""
    file, listed = "tests/db/test_new.py::test_", f"tests/{next(iter(SUITE_OF))}"
    cases = [f"{file}random", f"{file}timed", f"{file}main", f"{file}variation", listed, "tests/fault/test_new.py::it"]
    suites = divide(
        cases, randomized=cases[:1], alone=[cases[1], cases[5]], costs={costs.name_of(one): 9 for one in cases[4:]}
    )
    assert list(suites.values()) == ["slow", "alone", "broad", "slow", "fast", "alone"]


def test_a_heavy_main_path_does_not_displace_the_first_light_test():
    """That would no longer run on PostgreSQL 15."""
    listed = next(iter(SUITE_OF))
    assert list(divide([f"tests/{listed}", f"tests/{listed}_too"], costs={listed: 9}).values()) == ["fast", "broad"]


def test_a_matrix_keeps_one_case_and_the_others_are_slow():
    """Unit tests keep all their cases, and a costly test keeps none."""

    def suites(name, cost=0.1):
        return sorted(
            divide(
                [f"tests/{name}.py::test_it[{case}]" for case in "abc"], costs={f"{name}.py::test_it": cost}
            ).values()
        )

    assert suites("db/test_new") == ["broad", "slow", "slow"]
    assert suites("orbit/unit/test_new") == ["fast"] * 3
    assert suites("fault/test_new", 1.4) == ["broad", "scenarios", "slow"]
    assert suites("unit/test_new", 9) == ["scenarios"] * 3
    assert suites("contract/test_tidy") == ["lint"] * 3
    assert list(divide(["tests/unit/test_new.py::test_it"], {"tests/unit/test_new.py::test_it"}).values()) == ["slow"]


def test_the_selection_adds_the_cheapest_scenario_for_each_unproved_requirement():
    """The trace does not read `make check`, so its tests prove nothing."""
    table = {
        "light": ("slow", 1, {"A"}),
        "first": ("broad", 1, {"D"}),
        "lint": ("lint", 1, {"C"}),
        "repeats": ("scenarios", 4, {"A", "B", "D"}),
        "kills": ("scenarios", 50, {"B"}),
        "dear": ("scenarios", 30, {"C"}),
        "cheap": ("scenarios", 5, {"C"}),
        "unmarked": ("scenarios", 4, set()),
    }
    suites, seconds, marks = ({name: row[column] for name, row in table.items()} for column in range(3))
    assert selection(suites, marks, seconds, ("kills",)) == {"kills", "cheap"}


def test_only_the_oldest_and_newest_release_run_by_default_and_the_others_are_counted(tmp_path):
    """The scenarios open them all."""
    heavy = json.dumps({"compat/test_new.py": {"test_it": 20}})
    run = project(
        tmp_path, {"compat/test_new.py": STORED, "costs.json": heavy, "suites.toml": "essential = ['compat']"}
    )
    slow = run("--suite=slow", "--sample=behaviours")
    assert re.findall(r"\[(\S+)\] PASSED", slow) == ["0.2.0", "0.10.0"]
    assert "not run: 2 of the 4 cases of `make verify WHAT=scenarios`" in slow
    assert " 4 passed" in run("--suite=scenarios")


def test_a_measurement_includes_child_processes(tmp_path):
    """Most of a heavy test's time is spent there."""
    project(tmp_path, {"test_new.py": BUSY_CHILD})("-p", "tests.kit.meter", "--measure", "--junitxml=result.xml")
    assert float(re.search(r"'cpu': ([\d.]+)", (tmp_path / "result.xml").read_text())[1]) >= 0.25


def test_a_cost_has_the_waiting_time_and_a_share_of_the_files_fixtures():
    """A failed test has no cost."""
    busy, waiting = {"cpu": 1, "seconds": 1}, {"cpu": 0, "seconds": 20}
    results = {
        "tests/a.py::busy[1]": {"outcome": "passed", "cost": {"test": busy, "file": busy}},
        "tests/a.py::waiting": {"outcome": "passed", "cost": {"test": waiting}},
        "tests/a.py::broken": {"outcome": "failed", "cost": {"test": busy}},
    }
    assert costs.measured(results) == pytest.approx({"a.py::busy": 1.5, "a.py::waiting": 4.5})


def test_a_faster_machine_changes_no_recorded_cost():
    """A new test, and one that has become dearer, are scaled like the others."""
    old = {f"test_{number}": number for number in range(1, 30)}
    new = {name: cost / 2 for name, cost in old.items()} | {"test_1": 4, "test_new": 3}
    assert costs.merged(old, new) == old | {"test_1": 8, "test_new": 6}
