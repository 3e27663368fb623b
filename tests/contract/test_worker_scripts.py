"""No script in the documentation starts a worker on import, because a job's child processes import it again."""

import ast
import re
import textwrap

import pytest

from tests.contract.test_documented_usage import FENCE, PAGES
from tests.kit.tree import ROOT, relative

RUNNERS = re.compile(r"\b(Worker|Receiver|\w*Consumer|TaskRunner|uvicorn)\b")


def runs_on_import(node, functions=None):
    """Whether a call of `run` is reached outside the guard, directly or through the script's own functions."""
    if functions is None:
        functions = {one.name: one for one in node.body if isinstance(one, ast.FunctionDef)}
    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda):
        return False
    if isinstance(node, ast.If) and ast.unparse(node.test) == "__name__ == '__main__'":
        return False
    reached = list(ast.iter_child_nodes(node))
    if isinstance(node, ast.Call):
        if (name := ast.unparse(node.func)).endswith((".run", ".run_async")):
            return True
        reached += functions.pop(name).body if name in functions else []
    return any(runs_on_import(one, functions) for one in reached)


def test_every_script_has_a_main_guard():
    """In the README, PACKAGE.md, the manual and the examples."""
    scripts = [(path, path.read_text(encoding="utf-8")) for path in ROOT.glob("examples/**/*.py")]
    for page in PAGES:
        blocks = FENCE.findall(page.read_text(encoding="utf-8"))
        scripts += [(page, textwrap.dedent(text)) for language, text in blocks if language == "python"]
    workers = [(relative(path), text) for path, text in scripts if RUNNERS.search(text) and ".run" in text]
    assert "docs/tasks/deploying.md" in dict(workers)
    assert [name for name, text in workers if runs_on_import(ast.parse(text))] == []


@pytest.mark.parametrize(
    "text",
    [
        "Worker(mail).run()",
        "raise SystemExit(1 if runner.run() else 0)",
        "asyncio.run(main())",
        "def main():\n    Worker(mail).run()\nmain()",
    ],
)
def test_a_missing_guard_is_detected(text):
    """The same last line passes under the guard."""
    start, _, last = text.rpartition("\n")
    assert runs_on_import(ast.parse(text))
    assert not runs_on_import(ast.parse(f'{start}\nif __name__ == "__main__":\n    {last}'))
