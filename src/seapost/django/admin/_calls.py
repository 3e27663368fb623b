"""What the page of a delivery says about a task, given its masked call."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from functools import partial
from textwrap import indent
from typing import Any, Final

from seapost.model.task_names import CELERY_PREFIX
from seapost.runtime.masking import MASK

_json: Final = partial(json.dumps, indent=2, ensure_ascii=False)


def call_text(call: dict[str, Any]) -> str:
    """The call as code, followed by what else Celery's message has."""
    name = call["task"].removeprefix(CELERY_PREFIX).replace(":", ".")
    arguments = [*map(_json, call.get("args", ()))]
    arguments += [f"{key}={_json(value)}" for key, value in call.get("kwargs", {}).items()]
    inside = "".join(f"\n{indent(one, '    ')}," for one in arguments) + "\n" if arguments else ""
    rest = [f"{key}: {_json(one)}" for key, one in call.items() if key not in {"task", "args", "kwargs", "omitted"}]
    return "\n".join([call.get("omitted") or f"{name}({inside})", "", *rest]).rstrip()


def retry_limits(call: dict[str, Any]) -> list[str]:
    """What Retry cannot do for one of Celery's tasks."""
    limits: list[str] = []
    if call.get("expires", MASK) != MASK and datetime.fromisoformat(call["expires"]).astimezone() < datetime.now(UTC):
        limits.append("This task has expired, so Retry does not run it.")
    if "chord" in call:
        limits.append("This task is a member of a chord. Retry after its failure does not run the chord's callback.")
    return limits
