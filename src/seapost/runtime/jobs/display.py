"""A task's masked arguments, or an event's fields, as the command, the console and the admin show them."""

import json
import re
from contextlib import suppress
from functools import partial
from itertools import chain, repeat
from textwrap import indent
from typing import Any, Final, NamedTuple

from seapost.model.error_text import CUT, bounded_message
from seapost.model.task_names import CELERY_PREFIX, TYPE_PREFIXES
from seapost.runtime.jobs.masking import parameter_names, shown_payload, shown_value

_VALUE_LENGTH_MAX: Final = 60
_LINE_LENGTH_MAX: Final = 240
_STRING: Final = re.compile(r'"(?:[^"\\]++|\\.)*+"')
_IDENTIFIER: Final = re.compile(r"(^|_)(id|number)$|[a-z](Id|ID|Number)$")
_one_line: Final = partial(json.dumps, ensure_ascii=False)
_json: Final = partial(json.dumps, indent=2, ensure_ascii=False)


class JobDisplay(NamedTuple):
    """`arguments` has a task's, or an event's fields: masked, named, in full and on one line. `progress` is short.

    Attributes:
        parameters: the names of a task's positional parameters; None for another event, or if it cannot be read.
    """

    arguments: str = ""
    celery_id: str | None = None
    is_partial: bool = False
    progress: str | None = None
    parameters: tuple[str, ...] | None = None


def job_in(event_type: str, envelope: bytes, hidden: tuple[str, ...]) -> JobDisplay:
    """Masking may import the task, so call this outside an event loop."""
    with suppress(ValueError, LookupError, TypeError, AttributeError):  # a damaged event must not hide the list
        fields = shown_payload(envelope, hidden)
        job: dict[str, Any] = fields if event_type.startswith(TYPE_PREFIXES) else {"kwargs": _identifiers_first(fields)}
        names = tuple(parameter_names(job["task"])) if "task" in job else None
        is_partial = bool({"omitted", "unnamed_arguments_omitted"} & {*job})
        named = zip(chain(names or (), repeat("")), job.get("args", ()), strict=False)
        parts = [f"{name}=" * bool(name) + _one_line(value) for name, value in named] + [CUT] * is_partial
        parts += [f"{key}={_one_line(value)}" for key, value in job.get("kwargs", {}).items()]
        return JobDisplay(", ".join(parts), job.get("id"), is_partial, parameters=names)
    return JobDisplay()


def _identifiers_first(fields: dict[str, Any]) -> dict[str, Any]:
    """A stored payload is sorted by name, and a list shows only its start."""
    return dict(sorted(fields.items(), key=lambda one: not _IDENTIFIER.search(one[0])))


def progress_text(checkpoint: str, hidden: tuple[str, ...]) -> str:
    """A resumable job's stored checkpoint, as masked JSON on one line."""
    return _one_line(shown_value(json.loads(checkpoint), hidden))


def shortened(arguments: str) -> str | None:
    """Long strings are cut first, so that a mail's body does not hide the arguments after it."""
    text = _STRING.sub(lambda one: f'{bounded_message(one[0][:-1], _VALUE_LENGTH_MAX)}"', arguments)
    return bounded_message(text, _LINE_LENGTH_MAX)


def job_text(job: dict[str, Any]) -> str:
    """The job as a function call, followed by what else Celery's message has."""
    name = job["task"].removeprefix(CELERY_PREFIX).replace(":", ".")
    arguments = [*map(_json, job.get("args", ()))]
    arguments += [f"{key}={_json(value)}" for key, value in job.get("kwargs", {}).items()]
    inside = "".join(f"\n{indent(one, '    ')}," for one in arguments) + "\n" if arguments else ""
    rest = [f"{key}: {_json(one)}" for key, one in job.items() if key not in {"task", "args", "kwargs", "omitted"}]
    return "\n".join([job.get("omitted") or f"{name}({inside})", "", *rest]).rstrip()
