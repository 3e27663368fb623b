"""Trace context is carried from envelope to handler, and never stops an event."""

import pytest
from opentelemetry import trace

from seapost.telemetry import tracing
from tests.kit.telemetry import recording

PARENT = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"


@pytest.mark.parametrize(
    "text",
    [
        None,
        17,
        "",
        PARENT.upper(),
        PARENT + "-more",
        PARENT[:-1],
        "ff" + PARENT[2:],
        "00-" + "0" * 32 + "-b7ad6b7169203331-01",
        "00-0af7651916cd43dd8448eb211c80319c-" + "0" * 16 + "-01",
    ],
)
def test_invalid_context_is_ignored(text: object) -> None:
    """Text that is no W3C traceparent is no context; a handler still runs under it."""
    assert tracing.parse_traceparent(text) is None
    with tracing.handling("billing", text if isinstance(text, str) else None, {}):
        assert tracing.current_traceparent() is None


@pytest.mark.parametrize("is_installed", [True, False])
def test_handler_continues_the_trace_of_its_event(monkeypatch: pytest.MonkeyPatch, is_installed: bool) -> None:
    """Inside a handler the current context is the event's; outside it is none, with or without OpenTelemetry."""
    if not is_installed:
        monkeypatch.setattr(tracing, "opentelemetry_trace", None)
    with tracing.handling("billing", PARENT, {"seapost.event_type": "order.placed@1"}):
        assert tracing.current_traceparent() == PARENT
    assert tracing.current_traceparent() is None


def test_current_span_comes_first() -> None:
    """When the application has a span of its own, an event appended now belongs to that span."""
    span = trace.NonRecordingSpan(trace.SpanContext(0xABC, 0xDEF, is_remote=False, trace_flags=trace.TraceFlags(1)))
    with trace.use_span(span):
        assert tracing.current_traceparent() == f"00-{0xABC:032x}-{0xDEF:016x}-01"


def test_context_does_not_leak_out_of_a_failed_handler() -> None:
    """A handler that raises leaves no context behind."""
    with pytest.raises(LookupError), tracing.handling("billing", PARENT, {}):
        raise LookupError
    assert tracing.current_traceparent() is None


def test_a_batch_handler_links_to_a_bounded_number_of_producers() -> None:
    """Only a batch of one event can be a child of its producer."""
    with recording() as spans:
        for events in ([(PARENT, "a")], [(None, "untraced"), *[(PARENT, "b")] * 200]):
            with tracing.handling_batch("billing", events, {}):
                pass
    one, many = spans("process billing")
    assert f"{one.context.trace_id:032x}-{one.parent.span_id:016x}" in PARENT
    assert (many.parent, len(many.links), many.dropped_links) == (None, 128, 0)
    assert many.attributes["messaging.batch.message_count"] == 201
