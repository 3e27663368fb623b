"""Checks and encodes the checkpoint of a resumable task (TSK-10).

Such a task commits its work in steps, and each step stores a checkpoint that says how far it has got
(`tasks/steps.py`). After an interruption, `resume` returns it. That must be the value that the task gave, or the task
would fail only after a rare crash. So `{7: "done"}` is refused at once, because JSON would turn it into
`{"7": "done"}`. `StepRefused` fails the job without a retry.
"""

import json
from typing import Final, cast

from seapost.inbox.failures import StepRefused

BYTES_MAX: Final = 65_536
_NONE: Final = "A checkpoint cannot be None, which would start again. Add whether it is the end: [cursor, done]."
_NOT_JSON: Final = (
    "A checkpoint must be plain JSON. Store a UUID, date, Decimal, NaN, bytes or dictionary key as a str, a tuple or "
    "set as a list, an enum as its value, and another object as a dict."
)
_TOO_LARGE: Final = "A checkpoint may have 64 KiB. Keep whatever grows in a table, and write it in the step."


def checkpoint_text(checkpoint: object, *, converts: bool) -> str:
    """The checkpoint's JSON. Raises `StepRefused` if it is too large, or `resume` would return something else.

    Args:
        converts: as in the arguments of Django's tasks, a tuple may become a list, and a subclass its base class.
    """
    if checkpoint is None:  # many APIs use None as the cursor both before the first page and after the last
        raise StepRefused(_NONE)
    try:
        text = json.dumps(checkpoint, allow_nan=False)
    except TypeError, ValueError:
        raise StepRefused(_NOT_JSON) from None
    if not (_has_text_keys(checkpoint) if converts else repr(json.loads(text)) == repr(checkpoint)):
        raise StepRefused(_NOT_JSON)
    if len(text) > BYTES_MAX:
        raise StepRefused(_TOO_LARGE)
    return text


def _has_text_keys(value: object) -> bool:
    """JSON makes text of any other key, so a resumed task would not find its entry."""
    if isinstance(value, dict):
        entries = cast("dict[object, object]", value).items()
        return all(isinstance(key, str) and _has_text_keys(one) for key, one in entries)
    return not isinstance(value, list | tuple) or all(map(_has_text_keys, cast("list[object]", value)))
