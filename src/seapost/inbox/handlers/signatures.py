"""Checks a handler's declaration, so that a mistake shows at import and not at the first event.

For example, `def bill(event, transaction)` gets a warning, because a handler takes the transaction first.
"""

import inspect
import warnings
from annotationlib import Format
from collections.abc import Callable

from seapost.contracts.events import Event
from seapost.model.errors import InvalidSetting


def signature_of(function: Callable[..., object], *, follow_wrapped: bool = True) -> inspect.Signature:
    """The signature, even if its deferred annotations name types that do not exist at run time."""
    return inspect.signature(function, follow_wrapped=follow_wrapped, annotation_format=Format.FORWARDREF)


def require_event_class(given: object) -> None:
    """Raise InvalidSetting for a decorator without its event class, which would register nothing."""
    if not (isinstance(given, type) and issubclass(given, Event)):
        raise InvalidSetting("event: must be a subclass of seapost.Event, as in `@inbox.consumer(OrderPlaced)`.")


def check_event_position(event: type[Event], function: Callable[..., object], *, is_effect: bool) -> None:
    """Warn of a function that seems to expect the event in the other of its first two parameters.

    A name or annotation proves nothing, so the function is not refused.
    """
    if not inspect.isfunction(function) or hasattr(function, "__wrapped__"):  # a decorator may pass other arguments
        return
    parameters = [one for one in signature_of(function).parameters.values() if one.default is one.empty][:2]
    expecting = [one.name for one in parameters if one.name == "event" or one.annotation in (event, event.__name__)]
    # The wrong position for the event is 0 in a handler, and 1 in an effect.
    if not parameters[1:] or expecting != [name := parameters[is_effect].name]:
        return
    rule = "An effect gets no transaction: it takes (event)" if is_effect else "A handler takes (transaction, event)"
    problem = f"{function.__qualname__} expects the event in the wrong parameter, `{name}`. {rule}."
    warnings.warn_explicit(problem, UserWarning, function.__code__.co_filename, function.__code__.co_firstlineno)
