"""The last release's README, pages and examples work with today's code.

Only that release's tests know how to follow its pages, so those run, with today's source and today's kit.
"""

import os
import pkgutil
import shutil
import subprocess
import sys

import pytest

from tests.compat.references import PYTHON, python_entries
from tests.compat.upgrade_notes import assert_announced
from tests.contract.test_documented_usage import command_faults, python_blocks, used_names
from tests.kit.tree import ROOT

pytestmark = pytest.mark.slow

DOCUMENTS = ("README.md", "PACKAGE.md", "docs", "examples")
GETTING_STARTED = (
    "e2e/test_readme.py::test_the_task_runs_as_printed",
    "e2e/test_readme.py::test_the_example_delivers",
    "e2e/test_basics.py::test_the_basics_build_and_deploy_a_service",
    "e2e/test_docs.py::test_a_tutorial_runs_from_nothing[tutorials/first-delivery]",
)
FURTHER = (
    "e2e/test_docs.py",
    "e2e/test_basics.py::test_the_testing_guide_continues_the_basics",
    "e2e/test_examples.py",
    "e2e/test_framework_guides.py",
    "e2e/test_two_services.py::test_the_tutorial_bills_an_order_and_then_a_new_event_type",
    "e2e/test_worker_examples.py",
    "django_tasks/test_webhook_page.py",
    "tasks/test_recipes.py",
    "tasks/test_step_examples.py",
)
PAGE_RUNNER = "kit/documents.py"
"""This file, and those of the tests above, come from the release's `tests`."""
ORBITS_EXAMPLES = "../packages/orbit/tests/e2e/test_receiving_examples.py"
"""Today's, because it reads no page, and sets up its server through Orbit's internals."""
EXCUSED = {}
"""A test that the last release's documents cannot pass -> the names of its upgrade note, in backticks."""


def _texts(tree, *patterns):
    paths = [path for pattern in patterns for path in tree.glob(pattern)]
    assert paths
    return {path.relative_to(tree): path.read_text(encoding="utf-8") for path in paths}


def _pages(tree):
    return _texts(tree, "README.md", "PACKAGE.md", "docs/**/*.md", "examples/**/*.md")


def _imports(module, name):
    try:
        pkgutil.resolve_name(f"{module}.{name}")
    except AttributeError, ImportError:
        return False
    return True


def test_its_command_lines_are_accepted(last_release):
    """With their commands, options and arguments."""
    assert_announced(f"{page}: {one}" for page, text in _pages(last_release).items() for one in command_faults(text))


def test_the_names_in_its_code_exist(last_release):
    """Also in the blocks that no test runs."""
    sources = [(page, code) for page, text in _pages(last_release).items() for code in python_blocks(text)]
    sources += _texts(last_release, "examples/**/*.py").items()
    used = {(path, *name) for path, code in sources for name in used_names(code)}
    assert used
    assert_announced(f"{path}: {module} lacks `{name}`" for path, module, name in used if not _imports(module, name))


def test_every_name_of_its_python_reference_imports(last_release):
    """No upgrade note excuses this: a name leaves the reference in one release, and the code in the next."""
    entries = python_entries((last_release / "docs" / PYTHON).read_text(encoding="utf-8"))
    assert {module.partition(".")[0] for module, _, _ in entries} == {"seapost", "orbit", "oceanway"}
    assert [f"{module}.{name}" for module, name, _ in entries if not _imports(module, name)] == []


@pytest.fixture(scope="module")
def checkout(last_release, tmp_path_factory):
    """Today's checkout with the last release's documents, and with its tests of them.

    The tests are copied, because they look beside themselves.
    """
    folder = tmp_path_factory.mktemp("checkout")
    shutil.copytree(ROOT / "tests", folder / "tests", ignore=shutil.ignore_patterns("stored"))
    shutil.copytree(ROOT / "packages", folder / "packages", ignore=shutil.ignore_patterns("src"))
    shutil.copy(ROOT / "conftest.py", folder)
    for project in (folder / "packages").iterdir():
        (project / "src").symlink_to(ROOT / "packages" / project.name / "src")
    for name in {PAGE_RUNNER, *(one.partition("::")[0] for one in (*GETTING_STARTED, *FURTHER))}:
        shutil.copy(last_release / "tests" / name, folder / "tests" / name)
    for name in DOCUMENTS:
        (folder / name).symlink_to(last_release / name)
    for name in ("pyproject.toml", "src", "design", "benchmarks"):
        (folder / name).symlink_to(ROOT / name)
    return folder


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "tests",
    [
        pytest.param(GETTING_STARTED, id="getting-started"),
        *(pytest.param([one], id=one, marks=pytest.mark.scenario) for one in (*FURTHER, ORBITS_EXAMPLES)),
    ],
)
def test_its_pages_and_examples_run(checkout, tests):
    """The tests that ran them in that release still pass."""
    assert_announced(EXCUSED.values())
    arguments = [*(f"tests/{one}" for one in tests), *(f"--deselect=tests/{one}" for one in EXCUSED)]
    env = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_XDIST")}
    command = [sys.executable, "-m", "pytest", "-q", "--tb=short", "--sample=behaviours", *arguments]
    done = subprocess.run(command, cwd=checkout, env=env, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
