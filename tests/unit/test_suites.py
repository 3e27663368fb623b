"""The division of the tests among `make test`, `make test-slow`, `make test-alone`, the scenarios and `make check`."""

import os
import re
import shutil
import subprocess
import sys

from tests.kit.suites import ON_EVERY_DRIVER, SUITE_OF, TESTS, divide, path_of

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


def test_every_entry_names_existing_tests():
    """A renamed test would otherwise leave the default run unnoticed, and a target would fail only in CI."""
    for entry in SUITE_OF:
        path, _, function = entry.partition("::")
        assert path_of(path).exists(), entry
        assert function or SUITE_OF.get(entry) != "fast", entry
        if function:
            assert re.search(rf"(?m)^(async )?def {function}\(", path_of(path).read_text(encoding="utf-8")), entry
    targets = (TESTS.parent / "tasks.mk").read_text(encoding="utf-8")
    for path, function in re.findall(r"\b((?:packages/\w+/)?tests/[\w/]+\.py)(?:::(\w+))?", targets):
        assert f"def {function}" in (TESTS.parent / path).read_text(encoding="utf-8"), path
    conformance = "".join(path.read_text(encoding="utf-8") for path in (TESTS / "conformance").glob("test_*.py"))
    assert [name for name in ON_EVERY_DRIVER if f"def {name}(" not in conformance] == []


def project(folder, files):
    """Write these files under `tests`, beside the real plugins. Return a function that runs pytest there."""
    for name, text in {"suites.toml": "", "kit/__init__.py": "", **files}.items():
        (folder / "tests" / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / "tests" / name).write_text(text, encoding="utf-8")
    (folder / "pytest.ini").touch()
    shutil.copy(TESTS / "kit" / "suites.py", folder / "tests" / "kit")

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


def test_a_table_keeps_as_many_cases_as_its_mark_says(tmp_path):
    """The file's first case is one of them."""
    marked = MATRIX.replace("def test_it", "@pytest.mark.scenario(cases=2)\ndef test_it")
    run = project(tmp_path, {"conformance/test_new.py": marked})
    (first,) = re.findall(r"\S+ PASSED", run("--suite=broad"))
    slow = run("--suite=slow")
    assert first in slow
    assert " 2 passed" in slow
    assert " 16 passed" in run("--suite=scenarios")


def test_a_file_keeps_its_first_test_that_is_neither_slow_nor_alone():
    """A listed test is kept too, and a real-time test is in no other suite, wherever it is."""
    file, listed = "tests/db/test_new.py::test_", f"tests/{next(iter(SUITE_OF))}"
    cases = [f"{file}random", f"{file}timed", f"{file}main", f"{file}variation", listed, "tests/fault/test_new.py::it"]
    suites = divide(cases, slow=cases[:1], alone=[cases[1], cases[5]])
    assert list(suites.values()) == ["slow", "alone", "broad", "slow", "fast", "alone"]


def test_a_mark_decides_the_suite(tmp_path):
    """Neither kind of heavy test takes the place of the file's first test."""
    marked = "import pytest\n@pytest.mark.scenario\ndef test_a(): ...\n@pytest.mark.slow\ndef test_b(): ...\n"
    run = project(tmp_path, dict.fromkeys(["unit/test_unit.py", "db/test_db.py"], f"{marked}def test_c(): ..."))

    def passed(suite):
        return {"-".join(one) for one in re.findall(r"test_(\w+).py::test_(\w) PASSED", run(f"--suite={suite}"))}

    assert passed("broad") == {"unit-c", "db-c"}
    assert passed("slow") == {"unit-b", "db-b", "db-c"}
    assert passed("scenarios") == {"unit-a", "db-a"}


def test_a_mark_on_one_case_leaves_the_others_in_the_gate(tmp_path):
    """The case that represents the file is one of those."""
    marked = MATRIX.replace('"cut", "full"', '*(pytest.param(one, marks=pytest.mark.scenario) for one in "ab")')
    run = project(tmp_path, {"db/test_new.py": marked})
    assert re.search(r"kill\S* PASSED", run("--suite=broad"))
    assert " 6 passed" in run("--suite=slow")


def test_a_matrix_keeps_one_case_and_the_others_are_slow():
    """Unit tests keep all their cases."""

    def suites(name):
        return sorted(divide([f"tests/{name}.py::test_it[{case}]" for case in "abc"]).values())

    assert suites("db/test_new") == ["broad", "slow", "slow"]
    assert suites("orbit/unit/test_new") == ["fast"] * 3
    assert suites("contract/test_tidy") == ["lint"] * 3


def test_only_the_oldest_and_newest_release_run_by_default_and_the_others_are_counted(tmp_path):
    """The scenarios open them all."""
    run = project(tmp_path, {"compat/test_new.py": STORED})
    slow = run("--suite=slow", "--sample=behaviours")
    assert re.findall(r"\[(\S+)\] PASSED", slow) == ["0.2.0", "0.10.0"]
    assert "not run: the 2 cases of `make verify WHAT=scenarios`" in slow
    assert " 2 passed" in run("--suite=scenarios")
