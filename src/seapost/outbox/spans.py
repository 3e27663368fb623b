"""The `append` span, shared by all drivers."""

from __future__ import annotations

from collections.abc import Generator, Sequence
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING

from seapost.contracts.envelope_head import head_of
from seapost.telemetry import tracing

if TYPE_CHECKING:
    from opentelemetry.trace import Span

_single: ContextVar[Span | None] = ContextVar("seapost_append", default=None)


def appending_one(event: object) -> AbstractContextManager[object]:
    """Trace `prepare` and `append_many` of one event as a producer span, whose context the event stores."""
    return _one(getattr(type(event), "event_type", None)) if tracing.is_recording() else tracing.NOTHING


def appending(envelopes: Sequence[bytes]) -> AbstractContextManager[object]:
    """Trace an append of prepared events as a client span, linked to the contexts that they were prepared in."""
    if not envelopes or not tracing.is_recording():
        return tracing.NOTHING
    if (single := _single.get()) is not None:
        _single.set(None)  # an ORM flush may append more events before this call ends
        single.set_attribute(tracing.MESSAGE_ID, head_of(envelopes[0]).event_id)
        return tracing.NOTHING
    heads = [head_of(envelope) for envelope in envelopes]
    types = {head.event_type for head in heads}
    return tracing.span(
        tracing.Operation.APPEND_MANY,
        types.pop() if len(types) == 1 else None,
        {tracing.MESSAGE_COUNT: len(heads)},
        links=[(head.traceparent, head.event_id) for head in heads],
    )


@contextmanager
def _one(event_type: str | None) -> Generator[None]:
    with tracing.span(tracing.Operation.APPEND, event_type, {}) as span:
        token = _single.set(span)
        try:
            yield
        finally:
            _single.reset(token)
