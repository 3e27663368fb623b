"""Lets the database skip the jobs that cannot match a search, because masking a job costs many times as much.

A search matches a job as it is shown, such as `shop.export(order=17, password="***")`. The names of the task and of its
positional parameters come from the code, and the punctuation and the mask from us. Any other text is also in the stored
payload, so a job without it cannot match. The jobs that remain are masked and matched as usual, so a masked value that
lets one through is never revealed.
"""

import json
import re
from collections.abc import Iterable, Sequence
from functools import cache
from typing import Final

_TEXT_LENGTH_MAX: Final = 40
_CASED_CODE_POINT_MAX: Final = 0x1EFFF
_NOT_AS_STORED: Final = re.compile(r"""[\s(),=:"'\[\]{}\\*…?\x00-\x1f\ud800-\udfff]""")


class Narrowing:
    """The argument of `seapost.task_may_match` for one search. It covers the tasks that the search has met so far."""

    def __init__(self, words: Iterable[str]) -> None:
        parts = [part for word in words for part in _NOT_AS_STORED.split(word)]
        self._texts = sorted(filter(None, parts), key=len, reverse=True)
        self._tasks: dict[str, tuple[str, int]] = {}

    def learn(self, type_and_kind: str, task: str, parameters: Sequence[str]) -> None:
        """From now on, require the longest text that this task's jobs can have only in their payload."""
        if type_and_kind not in self._tasks:
            from_code = " ".join([task, *parameters]).casefold()
            if text := next((one for one in self._texts if one not in from_code), None):
                self._tasks[type_and_kind] = _pattern(text[:_TEXT_LENGTH_MAX]), len(parameters)

    def argument(self) -> str | None:
        """JSON, or None while no job can be skipped."""
        return json.dumps(self._tasks) if self._tasks else None


def _pattern(folded: str) -> str:
    """PostgreSQL's own case folding depends on the locale, so each letter lists its forms."""
    forms = _forms()
    letters = "".join(_any_of(one + forms.get(one, "")) for one in folded)
    expanding = [_any_of(forms[one]) for one in forms if len(one) > 1 and {*one} & {*folded}]  # as ß becomes ss
    return "|".join([letters, *expanding])


def _any_of(letters: str) -> str:
    return f"[{''.join(rf'\U{ord(one):08x}' for one in letters)}]"


@cache
def _forms() -> dict[str, str]:
    """For each result of case folding, the other letters that have it."""
    forms: dict[str, str] = {}
    for letter in map(chr, range(_CASED_CODE_POINT_MAX + 1)):
        if (folded := letter.casefold()) != letter:
            forms[folded] = forms.get(folded, "") + letter
    return forms
