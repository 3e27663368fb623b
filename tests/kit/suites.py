"""A pytest plugin that divides the tests into the suites of `make test`, `make test-slow` and `make check`.

Every test case is in exactly one suite. `tests/suites.toml` names the tests that are not in `fast`. Outside the `unit`
directories, `fast` also keeps only one case of each parametrized test, and the others are in `slow`. So are
Hypothesis tests, which draw new examples on every run.
"""

import random
import tomllib
from collections import defaultdict
from pathlib import Path

import pytest

TESTS = Path(__file__).parents[1]
SUITE_OF = {
    entry: suite
    for suite, entries in tomllib.loads((TESTS / "suites.toml").read_text(encoding="utf-8")).items()
    for entry in entries
}
"""Directory, file or `file::function`, relative to `tests` -> suite."""


def listed_suite(name):
    """The suite of the most specific entry that contains the directory, file or function."""
    while name and name not in SUITE_OF:
        name = name.rpartition("::" if "::" in name else "/")[0]
    return SUITE_OF.get(name, "fast")


def sample(cases, seed, count=1):
    """At most `count` IDs of each parametrized test; the choice depends only on the seed and on that test's cases."""
    groups = defaultdict(list)
    for case in cases:
        groups[case.partition("[")[0]].append(case)
    return {
        case
        for name, group in groups.items()
        for case in random.Random(seed + name).sample(group, min(count, len(group)))
    }


def divide(cases, randomized=()):
    """Map each test ID to its suite; `randomized` are the IDs of Hypothesis tests."""
    representatives = sample(cases, "fast")
    suites = {}
    for case in cases:
        name = case.partition("[")[0].removeprefix("tests/")
        is_extra = case in randomized or (case not in representatives and "unit" not in name.split("/"))
        suite = listed_suite(name)
        suites[case] = "slow" if suite == "fast" and is_extra else suite
    return suites


def pytest_addoption(parser):
    """Add the options."""
    parser.addoption("--suite", choices=["fast", "slow", "lint"], help="run one suite, unless paths are given")
    parser.addoption("--sample", metavar="N:SEED", help="run N cases of each parametrized test, chosen by the seed")


def pytest_report_header(config):
    """Print the seed."""
    return [f"--sample={choice}"] if (choice := config.getoption("--sample")) else []


def _wanted_suite(config):
    return None if config.args_source is pytest.Config.ArgsSource.ARGS else config.getoption("--suite")


def pytest_ignore_collect(collection_path, config):
    """Skip the import of files without a test of the wanted suite."""
    if (suite := _wanted_suite(config)) and collection_path.match("test_*.py"):
        name = collection_path.relative_to(TESTS).as_posix()
        suites = {listed_suite(name), *(SUITE_OF[entry] for entry in SUITE_OF if entry.startswith(f"{name}::"))}
        if suite not in suites and not (suite == "slow" and "fast" in suites):
            return True
    return None


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """Choose before `-k` does, and make the same choice in every worker."""
    if suite := _wanted_suite(config):
        randomized = {item.nodeid for item in items if hasattr(item.obj, "hypothesis")}
        suites = divide([item.nodeid for item in items], randomized)
        _keep(config, items, {case for case, found in suites.items() if found == suite})
    if choice := config.getoption("--sample"):
        count, _, seed = choice.partition(":")
        traced = {item.nodeid for item in items if suite and _has_own_requirement(item)}
        _keep(config, items, traced | sample([item.nodeid for item in items], seed, int(count)))


def _has_own_requirement(item):
    """`make trace` needs such a case to run."""
    return hasattr(item, "callspec") and any(mark.name == "req" for mark in item.callspec.marks)


def _keep(config, items, cases):
    config.hook.pytest_deselected(items=[item for item in items if item.nodeid not in cases])
    items[:] = [item for item in items if item.nodeid in cases]
