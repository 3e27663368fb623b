"""A pytest plugin that divides the tests into suites, by their marks and the lists in `tests/suites.toml`.

Every test case is in exactly one suite:

- `lint` has the tests that `suites.toml` lists for it.
- `alone` has the tests with that mark.
- `scenarios` has the cases marked `scenario`, and the stored data of the releases between a test's oldest and newest.
  With `scenario(cases=N)`, N cases of the test stay in the suites below.
- `fast` has the tests of the `unit` directories, and one case of each main path that `suites.toml` lists.
- `broad` has one case of the first test of each file, unless that is in `fast`.
- `slow` has the rest. It has every test marked `slow`, and the Hypothesis tests, which draw new examples on every run.

`--suite=broad` also runs `fast`, to try every file. `--suite=slow` also runs `broad`, of which a sample skips nothing.

`--sample=behaviours` skips only cases that repeat a behaviour on an interchangeable axis: the driver or the guard
level. Every other parameter, including a new one, counts as a distinct behaviour.
"""

import random
import tomllib
from collections import defaultdict
from pathlib import Path

import pytest

TESTS = Path(__file__).parents[1]
LISTS = tomllib.loads((TESTS / "suites.toml").read_text(encoding="utf-8"))
SUITE_OF = {entry: suite for suite, entries in LISTS.items() for entry in entries}
"""Directory, file or `file::function` -> suite. A path is relative to `tests`, unless it starts with `packages/`."""

SEED = "fast"
GUARD_LEVELS = ("each_guard_database", "each_scene")
DRIVERS = ("kind", "library", "rig")
"""The parameters that name a driver in `tests/conformance`."""
NO_DRIVERS = ("deciding", "projection")
"""Values of those parameters that are kinds of inbox, and so behaviours of their own."""
ON_EVERY_DRIVER = (
    "test_a_rollback_leaves_nothing",
    "test_others_see_it_after_the_commit",
    "test_effect_and_receipt_come_together_and_once",
    "test_each_act_affects_only_its_own_event",
    "test_a_cancelled_task_leaves_nothing",
)
"""The guarantees that each adapter implements itself, so its driver is not interchangeable."""
SKIPPED = {
    "behaviours": "cases that repeat a behaviour with another driver or guard level",
    "tests": "further cases of parametrized tests",
}
NOTES = pytest.StashKey[list]()


def listed_suite(name):
    """The suite of the most specific entry that contains the directory, file or function, if any does."""
    while name and name not in SUITE_OF:
        name = name.rpartition("::" if "::" in name else "/")[0]
    return SUITE_OF.get(name)


def _is_unit(name):
    return "unit" in name.split("/")


def function_of(case):
    """The ID without the parameters."""
    return case.partition("[")[0]


def name_of(case):
    """The ID as `suites.toml` lists it, without the parameters."""
    return function_of(case).removeprefix("tests/")


def path_of(name):
    """The directory or file that `suites.toml` lists under this name."""
    return (TESTS.parent if name.startswith("packages/") else TESTS) / name


def _test_of(case):
    """The group for `--sample=tests`. The cases in `tests/newest` run in no other environment, so each counts."""
    return case if case.startswith("tests/newest/") else function_of(case)


def behaviours(items):
    """Map each test ID to the first one that differs from it only on interchangeable axes."""
    first, found = {}, {}
    for item in items:
        has_drivers = item.nodeid.startswith("tests/conformance/") and item.originalname not in ON_EVERY_DRIVER
        axes = {*GUARD_LEVELS, *(DRIVERS if has_drivers else ())}
        values = item.callspec.params.items() if hasattr(item, "callspec") else ()
        # Values need not be hashable or comparable, and the cases of a product share the same objects.
        others = tuple(id(value) for name, value in values if name not in axes or value in NO_DRIVERS)
        found[item.nodeid] = first.setdefault((function_of(item.nodeid), others), item.nodeid)
    return found


def sample(groups):
    """One ID of each group, given ID -> group. The choice depends only on the seed and on that group."""
    members = defaultdict(list)
    for case, group in groups.items():
        members[group].append(case)
    return {random.Random(SEED + group).sample(cases, 1)[0] for group, cases in members.items()}


def _beyond(suites, kept):
    """The cases that exceed the number that their test keeps. The choice depends only on the seed and on that test."""
    members = defaultdict(list)
    for case, suite in suites.items():
        if name_of(case) in kept and suite in {"fast", "broad", "slow"}:
            members[name_of(case)].append(case)
    for name, own in members.items():
        slow = [case for case in own if suites[case] == "slow"]
        random.Random(SEED + name).shuffle(slow)
        yield from [*(case for case in own if case not in slow), *slow][kept[name] :]


def divide(cases, slow=(), alone=(), scenarios=(), kept=()):
    """Map each test ID, in the order of definition, to its suite.

    `slow`, `alone` and `scenarios` have IDs. `kept` maps a test to the number of its cases that stay in the gate.
    """
    kept = dict(kept)
    representatives = sample({case: function_of(case) for case in cases if not (case in alone or case in scenarios)})
    suites, first_of_file = {}, {}
    for case in cases:
        name = name_of(case)
        suite = listed_suite(name) or "fast"
        if suite == "fast" and case in alone:
            suite = "alone"
        elif suite == "fast" and case in scenarios:
            suite = "scenarios"
        elif suite == "fast" and case in slow:
            suite = "slow"
        elif suite == "fast" and not _is_unit(name):
            is_first = first_of_file.setdefault(name.partition("::")[0], name) == name
            if case not in representatives:
                suite = "slow"
            elif name not in SUITE_OF:
                suite = "broad" if is_first else "slow"
        suites[case] = suite
    return suites | dict.fromkeys(_beyond(suites, kept), "scenarios")


def _between_releases(items):
    """The cases for neither the oldest nor the newest release of their test. The oldest passes every migration."""
    found = defaultdict(dict)
    for item in items:
        if item.nodeid.startswith("tests/compat/") and "release" in item.fixturenames:
            found[function_of(item.nodeid)][item.nodeid] = [*map(int, item.callspec.params["release"].split("."))]
    return {case for of in found.values() for case in of if min(of.values()) < of[case] < max(of.values())}


def pytest_configure(config):
    """Add the marks."""
    config.addinivalue_line("markers", "slow: runs in the gate, but neither in `make test` nor again on PostgreSQL 15")
    config.addinivalue_line("markers", "scenario(cases=0): only this many cases run in the gate")


def pytest_addoption(parser):
    """Add the options."""
    suites = ["fast", "broad", "slow", "alone", "scenarios", "lint"]
    parser.addoption("--suite", choices=suites, help="run one suite, unless paths are given")
    parser.addoption("--sample", choices=list(SKIPPED), help="run one case of each behaviour, or of each test")


def _wanted_suite(config):
    return None if config.args_source is pytest.Config.ArgsSource.ARGS else config.getoption("--suite")


def pytest_ignore_collect(collection_path, config):
    """Skip the import of files without a test of the wanted suite."""
    if (suite := _wanted_suite(config)) and collection_path.match("test_*.py"):
        if suite == "alone":
            return "mark.alone" not in collection_path.read_text(encoding="utf-8") or None
        name = name_of(collection_path.relative_to(TESTS.parent).as_posix())
        suites = {listed_suite(name), *(SUITE_OF[entry] for entry in SUITE_OF if entry.startswith(f"{name}::"))}
        must_be_listed = suite == "lint" or (suite == "fast" and not _is_unit(name))
        if suite not in suites and (must_be_listed or suites <= {"lint", "separate"}):
            return True
    return None


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config, items):
    """Choose the suite before `-k` selects, and the sample afterwards. Every worker makes the same choice."""
    choice, notes, covered, broad = config.getoption("--sample"), [], set(), set()
    groups = behaviours(items) if choice == "behaviours" else {item.nodeid: _test_of(item.nodeid) for item in items}
    if suite := _wanted_suite(config):
        fast, broad = _keep_suite(config, items, suite, notes)
        if suite not in {"fast", "broad"} and choice == "behaviours":
            covered = {groups[case] for case in fast | broad}
    yield
    if choice:
        traced = {item.nodeid for item in items if suite and _has_own_requirement(item)}
        chosen = sample({item.nodeid: groups[item.nodeid] for item in items if groups[item.nodeid] not in covered})
        notes.append(f"--sample={choice} skipped {_keep(config, items, broad | traced | chosen)} {SKIPPED[choice]}")
    config.stash[NOTES] = getattr(config, "workeroutput", {})["sampling"] = notes


def _keep_suite(config, items, suite, notes):
    """Deselect the other suites, note what is left out, and return the cases of `fast` and of `broad`."""
    slow = {item.nodeid for item in items if hasattr(item.obj, "hypothesis") or item.get_closest_marker("slow")}
    alone, between = {item.nodeid for item in items if item.get_closest_marker("alone")}, _between_releases(items)
    marks = {item.nodeid: one.kwargs.get("cases") for item in items for one in item.iter_markers("scenario")}
    scenarios = {case for case, number in marks.items() if not number}
    kept = {name_of(case): number for case, number in marks.items() if number}
    suites = divide([item.nodeid for item in items if item.nodeid not in between], slow, alone, scenarios, kept)
    cases = defaultdict(set, scenarios=set(between))
    for case, found in suites.items():
        cases[found].add(case)
    wanted = set(cases[suite])
    if suite == "fast":
        notes.append("the variations of each feature, which are in `make test-slow` and the scenarios")
    elif suite == "broad":
        wanted |= cases["fast"]
    elif suite == "slow":
        wanted |= cases["broad"]
        notes.append(
            f"the {len(cases['scenarios'])} cases of `make verify WHAT=scenarios`, "
            f"{len(between)} of them for the stored data of further releases"
        )
    _keep(config, items, wanted)
    return cases["fast"], cases["broad"]


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node):
    """With xdist, only the workers collect."""
    if notes := getattr(node, "workeroutput", {}).get("sampling"):
        node.config.stash[NOTES] = notes


def pytest_terminal_summary(terminalreporter, config):
    """Say what was left out."""
    for note in config.stash.get(NOTES, []):
        terminalreporter.write_line(f"not run: {note}")


def _has_own_requirement(item):
    """`make trace` needs such a case to run."""
    return hasattr(item, "callspec") and any(mark.name == "req" for mark in item.callspec.marks)


def _keep(config, items, cases):
    """Deselect the others, and return their number."""
    others = [item for item in items if item.nodeid not in cases]
    config.hook.pytest_deselected(items=others)
    items[:] = [item for item in items if item.nodeid in cases]
    return len(others)
