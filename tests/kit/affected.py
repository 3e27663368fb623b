"""`python -m tests.kit.affected BASE` prints the tests for what differs from the commit BASE, for `make test-changed`.

A directory has the tests that are about it, not those that merely use it on their way. A changed file that no rule
names, such as one of the lowest layers or of the kit, selects every test.
"""

import subprocess
import sys
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
ROOT = TESTS.parent
ORBIT, OCEANWAY = "../packages/orbit/tests", "../packages/oceanway/tests"
OWN_TARGET = ("browser", "install", "prometheus")
DELIVERY = "conformance contract db/dispatcher db/inbox db/ordering db/runtime db/test_deciding* durability fault"
DOCUMENTS = (
    "compat/test_released_references.py contract e2e/test_docs.py e2e/test_event_pages.py e2e/test_readme.py"
    f" {ORBIT}/contract/test_manuals.py"
)
KERNEL = {
    "adapters": "conformance db/testing e2e/test_django* unit/inbox",
    "alembic.py": "db/test_alembic.py",
    "cli": "contract db/doctor db/operating db/redelivery e2e unit/cli",
    "console": f"db/console {OCEANWAY}/*/test_console* {ORBIT}/e2e/test_console.py unit/console",
    "demo": "unit/cli",
    "dispatcher": f"{DELIVERY} db/operating operations unit/dispatcher",
    "django": "conformance/test_django* django_tasks e2e/test_django*",
    "harness": f"{ORBIT}/e2e/test_demo.py e2e/test_demo_flights.py {OCEANWAY}/e2e unit/examples unit/harness",
    "inbox": f"{DELIVERY} race unit/inbox",
    "internal.pyi": f"contract {OCEANWAY} {ORBIT}",
    "outbox": "conformance contract db/ordering db/outbox db/periodic race",
    "projections": "db/test_completeness.py db/test_cutover* db/test_pro[jo]* e2e/test_new_version.py operations race",
    "server": "contract db/inbox unit/server",
    "streams": "brokers db/streams",
    "tasks": "django_tasks tasks unit/contracts",
    "testing": "db/testing e2e/test_django* e2e/test_examples.py",
    "transport": f"{DELIVERY} brokers db/streams nats unit/transport",
    "upkeep": "db/archive db/bootstrap db/redelivery db/retention e2e/test_cli* operations race unit/upkeep",
}
RULES = {
    **{f"src/seapost/{name}": tests for name, tests in KERNEL.items()},
    "packages/oceanway": f"compat contract {OCEANWAY} durability",
    "packages/orbit": f"compat contract {ORBIT} durability",
    "tests/compat": f"compat e2e/test_upgrade_locks.py {OCEANWAY}/upgrade",
    "tests/mutants": "contract/test_mutants.py contract/test_tidy.py",
    "tests/suites.toml": "unit/test_suites.py",
    "benchmarks": f"db/test_handler_benchmark.py {ORBIT}/db {ORBIT}/unit unit/benchmarks",
    "design": f"{DOCUMENTS} model/test_model.py model/test_transition_table.py {ORBIT}/contract",
    "examples": f"{DOCUMENTS} db/examples e2e {ORBIT}/e2e unit/examples",
    **dict.fromkeys(["docs", "mkdocs.yml", *(path.name for path in ROOT.glob("*.md"))], DOCUMENTS),
}
"""A file or directory of the repository -> patterns relative to `tests`."""


def _tests_of(changed):
    path = ROOT / changed
    if "tests" in Path(changed).parts and path.match("test_*.py"):
        return [path] if path.exists() else []
    for place, patterns in RULES.items():
        if Path(changed).is_relative_to(place):
            return [found.resolve() for pattern in patterns.split() for found in TESTS.glob(pattern)]
    return [folder for folder in [*TESTS.iterdir(), *ROOT.glob("packages/*/tests")] if any(folder.glob("**/test_*.py"))]


def affected(changed):
    """The test files and directories for these paths, all relative to the repository. None contains another."""
    found = {path for one in changed for path in _tests_of(one) if path.relative_to(ROOT).parts[1] not in OWN_TARGET}
    return sorted(path.relative_to(ROOT).as_posix() for path in found if found.isdisjoint(path.parents))


def changed_since(base):
    """The files that were changed, added or removed since this branch left `base`, committed or not."""
    commands = (["diff", "--name-only", "--no-renames", "--merge-base", base], ["ls-files", "-o", "--exclude-standard"])
    outputs = [subprocess.check_output(["git", *words], cwd=ROOT, text=True) for words in commands]
    return "".join(outputs).splitlines()


if __name__ == "__main__":
    sys.stdout.write(" ".join(affected(changed_since(sys.argv[1]))))
