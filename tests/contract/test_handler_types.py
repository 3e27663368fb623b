"""A type checker compares the annotation of a handler's event with the class that it is registered for."""

import json
import subprocess
import sys

import pytest

PROGRAM = """
from collections.abc import Sequence
import seapost

class Placed(seapost.Event, type="order.placed@1"): ...
class Refunded(seapost.Event, type="order.refunded@1"): ...

inbox, view = seapost.Inbox("billing"), seapost.Projection("orders", "1")

def one(transaction: object, event: Placed) -> None: ...
def many(transaction: object, events: list[Placed], received: list[seapost.Received]) -> None: ...
def projects(transaction: object, event: Placed, context: seapost.Deciding) -> None: ...
async def outside(event: Placed) -> int: ...

@inbox.consumer(Placed)
@inbox.consumer(Refunded)
def either(transaction: object, event: Placed | Refunded) -> None: ...

@inbox.batch(Placed)
def any_events(transaction, events: Sequence[seapost.Event]) -> None: ...

either(transaction=None, event=Refunded())
"""
REGISTRATIONS = [
    "inbox.consumer(EVENT)(one)",
    "inbox.consumer(EVENT, prepare=outside)",
    "inbox.batch(EVENT)(many)",
    "inbox.effect(EVENT)(outside)",
    "inbox.upcaster(EVENT, Refunded)(outside)",
    "view.on(EVENT)(projects)",
    "view.inbox.consumer(EVENT)(projects)",
]


@pytest.mark.scenario
def test_only_the_wrong_event_is_an_error(tmp_path):
    """Unannotated parameters, wider annotations and stacked decorators pass."""
    lines = PROGRAM.splitlines()
    lines += [one.replace("EVENT", "Placed") for one in REGISTRATIONS]
    wrong = [one.replace("EVENT", "Refunded") for one in REGISTRATIONS]
    lines += wrong
    (tmp_path / "app.py").write_text("\n".join(lines))
    (tmp_path / "pyrightconfig.json").write_text('{"typeCheckingMode": "standard"}')
    command = [sys.executable, "-m", "basedpyright", "--outputjson", "--pythonpath", sys.executable, "app.py"]
    report = json.loads(subprocess.run(command, cwd=tmp_path, capture_output=True, check=False).stdout)
    assert [lines[one["range"]["start"]["line"]] for one in report["generalDiagnostics"]] == wrong
