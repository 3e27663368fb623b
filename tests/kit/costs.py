"""What one case of each test costs, in `tests/costs.json`. `make costs` measures the tests and updates the file.

A cost is in seconds of CPU time, with the test's share of its file's fixtures. A test that mostly waits still occupies
a test process, so it costs at least a fifth of its elapsed time. New measurements are scaled to the recorded ones, so
that a faster machine moves no test to another suite.
"""

import json
import statistics
import sys
from collections import defaultdict
from pathlib import Path

TESTS = Path(__file__).parents[1]
FILE = TESTS / "costs.json"
WAITING = 0.2
COMPARABLE_MIN = 20


def name_of(case):
    """The test ID relative to `tests`, without the parameters."""
    return case.removeprefix("tests/").partition("[")[0]


def recorded():
    """`file::function` -> cost."""
    files = json.loads(FILE.read_text(encoding="utf-8"))
    return {f"{file}::{function}": cost for file, costs in files.items() for function, cost in costs.items()}


def measured(results):
    """The costs of the tests that passed, given the `tests` of `--measure --trace-json`."""
    own, shared = defaultdict(list), defaultdict(list)
    for case, result in results.items():
        if result["outcome"] == "passed" and "cost" in result:
            costs = {account: max(one["cpu"], WAITING * one["seconds"]) for account, one in result["cost"].items()}
            own[name_of(case)].append(costs["test"])
            shared[name_of(case).partition("::")[0]].append(costs.get("file", 0))
    return {name: statistics.mean(own[name]) + statistics.mean(shared[name.partition("::")[0]]) for name in own}


def merged(old, new):
    """The old costs with the new ones. A change of less than a quarter is noise, and keeps the old cost."""
    ratios = [old[name] / cost for name, cost in new.items() if cost and old.get(name, 0) >= 0.3]
    scale = statistics.median(ratios) if len(ratios) >= COMPARABLE_MIN else 1
    scaled = {name: round(cost * scale, 1) for name, cost in new.items()}
    return old | {name: one for name, one in scaled.items() if name not in old or abs(one - old[name]) > 0.1 + one / 4}


def main(paths):
    """Merge these results into the file, and drop the tests that no longer exist."""
    results = {case: one for path in paths for case, one in json.loads(Path(path).read_bytes())["tests"].items()}
    files = defaultdict(dict)
    for name, cost in merged(recorded(), measured(results)).items():
        file, _, function = name.partition("::")
        if (TESTS / file).exists() and function.rpartition("::")[2] in (TESTS / file).read_text(encoding="utf-8"):
            files[file][function] = cost
    FILE.write_text(json.dumps(files, indent=1, sort_keys=True) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main(sys.argv[1:])
