"""A type checker compares the arguments of `enqueue` with the function's parameters."""

import json
import subprocess
import sys

import pytest

PROGRAM = """
from typing import assert_type
import seapost
from django_tasks import task
from seapost.django.tasks import options, unique
from seapost.runtime import Worker
from sqlalchemy.orm import Session

jobs, session = seapost.Queue(), Session()

@jobs.task
def send(user_id: int, note: str = "") -> int: return 1

@jobs.task(atomic=True, priority=1)
def grant(session: Session, user_id: int) -> None: ...

@jobs.task(name="other", keep_result=True, timeout_seconds=60, on_failure=send)
async def fetch(url: str) -> str: return url

@options(max_attempts=3)
@task()
def export(user_id: int) -> str: return ""

def for_user(task: seapost.Task[[int]]) -> None: task.enqueue(session, 1)

tasks: list[seapost.Task] = [send, grant, fetch]
number: int = send(1)
send.enqueue(session, 1, note="a")
grant.using(priority=2).enqueue(session, user_id=1)
grant(session, 1)
for_user(grant)
Worker(jobs)
assert_type(unique(export.using(priority=1), 7).enqueue(7).id, str)
assert_type(send.result(session, "id"), seapost.TaskResult[int] | None)
assert_type(fetch.result(session, send.using(unique=1).enqueue(session, 1)), seapost.TaskResult[str] | None)
"""
WRONG = [
    "send.enqueue(session, '1')",
    "send.enqueue(session)",
    "send.enqueue(session, 1, other=2)",
    "send.event('1')",
    "send.using(priority=1).enqueue(session, '1')",
    "grant.enqueue(session, '1')",
    "grant(1)",
    "_ = fetch.enqueue_async(session, 1)",
    "for_user(fetch)",
    "export.enqueue('7')",
    "unique(export, 7).enqueue('7')",
    "_ = unique(export, 7).aenqueue('7')",
    "text: str = send(1)",
    "send.using(unique=[1])",
    "print(send.result(session, 'id').state)",
    "if found := send.result(session, 'id'): found.value.upper()",
]


@pytest.mark.scenario
def test_only_the_wrong_calls_are_errors(tmp_path):
    """An atomic task's session is a parameter only of a direct call."""
    lines = PROGRAM.splitlines() + WRONG
    (tmp_path / "app.py").write_text("\n".join(lines))
    (tmp_path / "pyrightconfig.json").write_text('{"typeCheckingMode": "standard"}')
    command = [sys.executable, "-m", "basedpyright", "--outputjson", "--pythonpath", sys.executable, "app.py"]
    report = json.loads(subprocess.run(command, cwd=tmp_path, capture_output=True, check=False).stdout)
    assert [lines[one["range"]["start"]["line"]] for one in report["generalDiagnostics"]] == WRONG
