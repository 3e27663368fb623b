"""A registered function of an inbox: the arguments that it takes, and how it is called.

`Inbox` makes a `Handler` of every function, also of an effect, and of a `prepare` function, which does a handler's slow
work before its transaction. The signature decides the arguments. For example, `def bill(transaction, event, received)`
gets the event's metadata as `received`, and `def bill(transaction, event)` does not. An effect gets no transaction.

An *upcaster* converts an old version of an event to the class that the function takes.

Each call is also checked for mistakes that would give the event a receipt although its work was not done:

- The function returns a coroutine or generator, whose body has not run (`require_finished`).
- It returns `Retry` or `Reject` where it should raise it (`raise_refusal`).
- It writes through another session of Django or SQLAlchemy, so that the write would be lost or repeated (`WriteWatch`,
  in `transactions/stray_writes.py`).
"""

import inspect
from collections.abc import Awaitable, Callable, Iterable
from contextlib import nullcontext
from contextvars import copy_context
from copy import deepcopy
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, Protocol, cast

from seapost.contracts.envelope import Tenant
from seapost.contracts.envelope_reader import open_envelope
from seapost.contracts.events import Event
from seapost.contracts.handling import HANDLED_TENANT
from seapost.inbox.handlers.batches import BatchMetadata
from seapost.inbox.handlers.metadata import Received
from seapost.inbox.handlers.signatures import check_event_position, signature_of
from seapost.inbox.transactions.stray_writes import WriteWatch
from seapost.model.errors import InvalidSetting, Reject, Retry
from seapost.model.jobs import IN_JOB

ARGUMENTS_MIN: Final = 2
ARGUMENTS_MAX: Final = 3


class Applied(Protocol):
    """The event or batch that a handler is called for. `received` is built only if the handler takes it."""

    @property
    def received(self) -> Received | list[Received]:
        """The last argument of a handler."""
        ...

    @property
    def prepared(self) -> Any:  # noqa: ANN401 - whatever the application returns
        """The result of `prepare`, or a list of them for a batch."""
        ...


@dataclass(frozen=True, slots=True)
class EffectLimits:
    """How many calls of a function run at once outside a transaction.

    With `ramps`, that is only a ceiling, and the inbox finds the best number by trial (`scheduling/ramp.py`).
    """

    concurrency: int
    ramps: bool = False
    is_default: bool = False
    """The application has not set the concurrency, so a call that outlasts its timeout stops counting towards it."""


@dataclass(frozen=True, slots=True)
class Upcaster:
    """A function that converts one event version to another."""

    old: type[Event]
    new: type[Event]
    function: Callable[..., object]


@dataclass(frozen=True, slots=True)
class Handler:
    """One registered function.

    Attributes:
        effect: set if it runs outside a transaction.
        batch_max: set if it takes a list of events.
        prepare: runs before the transaction, and makes the argument that follows the event.
        decides: it returns the event's outcome (`deciding/inbox.py`), so a returned `Retry` or `Reject` is not raised.
        several_per_key: events that must be applied in order, having one ordering key, may share a transaction.
        timeout_seconds: of one call. With None, `timeout_of` gives its inbox's or the default.
        enter: sets the context variables of a call, before its transaction is opened.
    """

    event: type[Event]
    function: Callable[..., object]
    is_async: bool
    wants_received: bool
    effect: EffectLimits | None = None
    upcasters: tuple[Upcaster, ...] = ()
    batch_max: int | None = None
    prepare: Handler | None = None
    decides: bool = False
    several_per_key: bool = False
    timeout_seconds: float | None = None
    enter: Callable[[Any], None] | None = None

    @classmethod
    def of(
        cls,
        event: type[Event],
        function: Callable[..., object],
        *,
        effect: EffectLimits | None = None,
        batch_max: int | None = None,
        prepare: Handler | None = None,
    ) -> Handler:
        """Inspect a function; raise InvalidSetting if it cannot take its arguments."""
        count = count_arguments(function, is_effect=effect is not None, is_prepared=prepare is not None)
        check_event_position(event, function, is_effect=effect is not None)
        return cls(event, function, is_async(function), count == ARGUMENTS_MAX, effect, (), batch_max, prepare)

    @property
    def source(self) -> type[Event]:
        """The class that decodes the payload."""
        return self.upcasters[0].old if self.upcasters else self.event

    def decode(self, envelope: bytes) -> Event:
        """A new instance of the event in an envelope, as the function takes it."""
        opened = open_envelope(envelope)
        return self.upcast(self.source.decode_received(opened.payload, opened.payload_text))

    def upcast(self, event: Event) -> Event:
        """Convert an instance of `source` to the class that the function takes."""
        for step in self.upcasters:
            result = step.function(event)
            if not isinstance(result, step.new):
                raise InvalidSetting(
                    f"The upcaster of {step.old.__name__} must return {step.new.__name__}, not {type(result).__name__}."
                )
            event = result
        return event

    def call(self, transaction: object, event: Event | list[Event], item: Applied) -> object:
        """Run a synchronous function; context variables that it sets do not reach the next one."""
        return copy_context().run(self._call_watched, transaction, event, item)

    def _call_watched(self, transaction: object, event: Event | list[Event], item: Applied) -> object:
        with WriteWatch(transaction):
            return self.call_in_context(transaction, event, item)

    def call_in_context(self, transaction: object, event: Event | list[Event], item: Applied) -> object:
        """Run a synchronous function, and leave the context variables that it sets to the caller."""
        require_finished(result := self._call(transaction, event, item))
        if result is not None and not self.decides:
            raise_refusal(result)
        return result

    async def call_async(self, transaction: object, event: Event | list[Event], item: Applied) -> object:
        """Run an asynchronous function."""
        with nullcontext() if self.effect is None else WriteWatch():  # a handler is watched by its transaction
            result = await cast("Awaitable[object]", self._call(transaction, event, item))
            if result is not None:
                while inspect.iscoroutine(result):  # `return other(...)` without await
                    result = await result
                if not inspect.isawaitable(result):
                    require_finished(result)
                raise_refusal(result)
        return result

    def _call(self, transaction: object, event: Event | list[Event], item: Applied) -> object:
        IN_JOB.set(True)
        # An event that the function appends inherits this tenant.
        HANDLED_TENANT.set(partial(_tenant_of, item))
        if self.effect is not None:
            if self.enter is not None:
                self.enter(item)
            return self.function(event, item.received) if self.wants_received else self.function(event)
        if self.prepare is not None:
            prepared = list(map(_copied, item.prepared)) if self.batch_max else _copied(item.prepared)
            return self.function(transaction, event, prepared, *[item.received] if self.wants_received else ())
        if self.wants_received:
            return self.function(transaction, event, item.received)
        return self.function(transaction, event)


def _tenant_of(item: Applied) -> Tenant:
    return item.tenant() if isinstance(item, BatchMetadata) else cast("Received", item.received).tenant


def _copied(prepared: object) -> object:
    """A deep copy of the result of `prepare`, so that a handler can run again after a rollback without repeating it."""
    try:
        return deepcopy(prepared)
    except Exception as error:
        raise InvalidSetting(
            f"prepare: must return data that copy.deepcopy can copy, not this {type(prepared).__name__}."
        ) from error


def require_finished(result: object) -> None:
    """Raise InvalidSetting if calling a handler only created a coroutine or generator, whose body has not run."""
    if result is None:
        return
    if inspect.isawaitable(result):
        if inspect.iscoroutine(result):
            result.close()
        raise InvalidSetting("A synchronous handler returned an awaitable; declare it with `async def`.")
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise InvalidSetting("A handler returned a generator, so its body did not run; remove the `yield`.")


def raise_refusal(result: object) -> None:
    """Raise the `Retry` or `Reject` that a handler has returned, alone or in a list, as it must not get a receipt."""
    for one in cast("Iterable[object]", result) if isinstance(result, list | tuple) else (result,):
        if isinstance(one, Retry | Reject) or (isinstance(one, type) and issubclass(one, Retry | Reject)):
            raise one


def is_async(function: Callable[..., object]) -> bool:
    """Whether calling it gives an awaitable."""
    return inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(
        getattr(function, "__call__", None)  # noqa: B004 - looks at an object's own call method, not whether it has one
    )


def count_arguments(function: Callable[..., object], *, is_effect: bool = False, is_prepared: bool = False) -> int:
    """How many of transaction, event and metadata the function takes, as if an effect got a transaction too."""
    kinds = (inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.POSITIONAL_OR_KEYWORD)
    parameters = list(signature_of(function).parameters.values())
    taken = [parameter for parameter in parameters if parameter.kind in kinds]
    required = [parameter for parameter in parameters if parameter.default is inspect.Parameter.empty]
    unexpected = [parameter for parameter in required if parameter.kind is inspect.Parameter.KEYWORD_ONLY]
    names = [parameter.name for parameter in taken if parameter.default is inspect.Parameter.empty]
    number = len(names) + is_effect - is_prepared
    if unexpected or not ARGUMENTS_MIN <= number <= ARGUMENTS_MAX or (is_prepared and names[2] == "received"):
        if is_prepared:
            raise InvalidSetting(
                "A handler with `prepare` must take (transaction, event, prepared) "
                "or (transaction, event, prepared, received)."
            )
        if is_effect:
            raise InvalidSetting("An effect handler must take (event) or (event, received).")
        raise InvalidSetting("A handler must take (transaction, event) or (transaction, event, received).")
    return number
