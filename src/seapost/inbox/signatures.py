"""Refuses a handler that cannot work, where it is defined."""

from __future__ import annotations

import dis
import inspect
import re
import sys
import warnings
from collections.abc import Callable

from seapost.contracts.events import Event
from seapost.inbox.metadata import Received
from seapost.model.errors import InvalidSetting


def signature_of(function: Callable[..., object]) -> inspect.Signature:
    """The signature, even if its deferred annotations name types that do not exist at run time."""
    if sys.version_info >= (3, 14):
        from annotationlib import Format  # noqa: PLC0415 - new in that version

        return inspect.signature(function, annotation_format=Format.FORWARDREF)
    return inspect.signature(function)


def require_event_class(given: object) -> None:
    """Raise InvalidSetting for a decorator without its event class, which would register nothing."""
    if not (isinstance(given, type) and issubclass(given, Event)):
        raise InvalidSetting("event: must be a subclass of seapost.Event, as in `@inbox.consumer(OrderPlaced)`.")


def check_event_position(event: type[Event], function: Callable[..., object], *, is_effect: bool) -> None:
    """Find a function that expects the event in the other of its first two parameters.

    A name or annotation proves nothing, so it causes only a warning. Reading one of the event's fields from the wrong
    parameter cannot work, and raises InvalidSetting.
    """
    if not inspect.isfunction(function) or hasattr(function, "__wrapped__"):  # a decorator may pass other arguments
        return
    parameters = [one for one in signature_of(function).parameters.values() if one.default is one.empty][:2]
    expecting = [one.name for one in parameters if one.name == "event" or one.annotation in (event, event.__name__)]
    if not parameters[1:] or expecting != [name := parameters[is_effect].name]:
        return
    rule = "An effect gets no transaction: it takes (event)" if is_effect else "A handler takes (transaction, event)"
    problem = f"{function.__qualname__} expects the event in the wrong parameter, `{name}`. {rule}."
    steps = "".join(f"{one.opname} {one.argrepr}\n" for one in dis.get_instructions(function))
    read = re.findall(rf"LOAD_(?:FAST|DEREF).*\b{name}\nLOAD_ATTR (\w+)\n", steps)
    if ({*read} & {*event.model_fields}) - {*dir(Received)} and not re.search(rf"STORE.*\b{name}\b", steps):
        raise InvalidSetting(problem)
    warnings.warn_explicit(problem, UserWarning, function.__code__.co_filename, function.__code__.co_firstlineno)
