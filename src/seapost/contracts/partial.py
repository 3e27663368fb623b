"""Warns where a class looks like a partial update, but does not keep which of its fields were set.

An ordinary event may pass None or leave out a default too, and its bytes must not change, so this cannot be an error.
"""

from __future__ import annotations

import warnings
from typing import Final

from pydantic import BaseModel
from pydantic_core import MISSING

_ADVICE: Final = "Declare the event with partial=True to keep the difference, or partial=False if it does not matter."


def warn_of_question(model: type[BaseModel]) -> None:
    """Call when the application asks an ordinary event or part which of its fields are set."""
    defaults = [field.default for field in model.model_fields.values() if not field.is_required()]
    if any(default is not MISSING for default in defaults):  # which is never written
        problem = f"A consumer of {model.__name__} cannot tell a field that was not set from one set to its default."
        warnings.warn(f"{problem} {_ADVICE}", stacklevel=3)


def warn_of_patch(event: type[BaseModel], nested: type[BaseModel]) -> None:
    """Call for each plain pydantic model in an ordinary event; such a model cannot warn when it is asked."""
    fields = nested.model_fields.values()
    if len(fields) > 1 and all(field.default is None for field in fields):
        problem = f"A consumer of {event.__name__} would read the unset fields of {nested.__name__} as set to None."
        warnings.warn(f"{problem} {_ADVICE}", stacklevel=2)
