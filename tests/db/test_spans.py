"""Spans, as the OpenTelemetry SDK records them."""

import json
from contextlib import closing

import psycopg
import pytest
from opentelemetry import trace
from opentelemetry.trace import SpanKind, StatusCode

import seapost
from seapost.contracts.envelope import Correlation
from seapost.contracts.envelope_head import head_of
from seapost.errors import EventNotRoutable, Reject
from seapost.model.outcome import ErrorCode, Retryable
from seapost.runtime.deployment.routes import apply_routes
from seapost.runtime.workers.worker import Worker
from seapost.telemetry import tracing
from tests.kit.dispatching import QUICK, HeldConsumer, ScriptedTransport, acknowledged, serving
from tests.kit.drivers.base import Producer
from tests.kit.drivers.catalogue import DRIVERS
from tests.kit.eventually import eventually_async
from tests.kit.telemetry import recording

pytestmark = pytest.mark.req("REF-01", "MET-07")

PRIVATE = "card-4242"


class Paid(seapost.Event, type="span.paid@1", producer="tests"):
    """A routed event."""

    note: str = PRIVATE
    fails: bool = False


class Unrouted(seapost.Event, type="span.unrouted@1", producer="tests"):
    """An event without a route."""


@pytest.fixture
def spans(database):
    """Route `Paid`, record spans, and finally check that none contains application data."""
    application = seapost.Application("tests")
    application.route(Paid, "billing")
    apply_routes(application, dsn=database.dsn)
    with recording() as finished:
        yield finished
    assert not tracing.is_recording()
    assert not [span.name for span in finished() if PRIVATE in span.to_json()]


def append(database, event, **options):
    """Commit one event."""
    with psycopg.connect(database.dsn) as connection:
        return str(seapost.append(connection, event, **options))


def failure(span):
    """The `error.type` of a failed span."""
    assert (span.status.status_code is StatusCode.ERROR) == ("error.type" in span.attributes)
    return span.attributes.get("error.type")


def linked(span):
    """The span IDs of its links."""
    return [link.context.span_id for link in span.links]


def test_every_driver_traces_its_appends(database, lean_kernel, spans):
    """An event stores the context of its span, a batch links to its events' contexts, and an error fails the span."""
    for name, kind in DRIVERS.items():
        if not kind.translates:  # calls the SQL function without the library
            continue
        before = len(spans("append"))
        with trace.get_tracer("shop").start_as_current_span("request") as request:
            prepared = [seapost.prepare(Paid()), seapost.prepare(Paid())]
        with closing(Producer(kind, database.dsn)) as producer:
            with producer.transaction():
                event_id = producer.append(Paid(), key=PRIVATE, revision="next")
                producer.append_many(prepared)
            with pytest.raises(EventNotRoutable), producer.transaction():
                producer.append(Unrouted())
        one, many, failed = spans("append")[before:]
        assert (one.name, one.kind, many.kind) == ("append span.paid@1", SpanKind.PRODUCER, SpanKind.CLIENT), name
        assert dict(one.attributes) == {
            "messaging.system": "seapost",
            "messaging.operation.name": "append",
            "messaging.operation.type": "send",
            "messaging.destination.name": "span.paid@1",
            "messaging.message.id": str(event_id),
        }, name
        stored = dict(lean_kernel.rows("select event_id, traceparent from seapost.outbox_events"))
        assert stored[event_id].startswith(f"00-{one.context.trace_id:032x}-{one.context.span_id:016x}"), name
        assert linked(many) == [request.get_span_context().span_id] * 2, name
        assert many.attributes["messaging.batch.message_count"] == 2, name
        assert failure(failed).endswith("EventNotRoutable"), name


async def test_a_handler_continues_the_trace_of_its_producer(database, spans):
    """The batch has its own trace with links to the producers, whatever span the worker was started in."""
    tracer, inbox = trace.get_tracer("shop"), seapost.Inbox("billing")

    @inbox.consumer(Paid)
    def bill(_transaction, event):
        if event.fails:
            raise Reject(event.note)
        tracer.start_span("invoice").end()

    with tracer.start_as_current_span("request") as request:
        good = append(database, Paid(), correlation=Correlation(PRIVATE))
    bad = append(database, Paid(fails=True))
    with tracer.start_as_current_span("startup"):
        async with Worker(inbox, dsn=database.dsn):
            await eventually_async(lambda: len({one for span in spans("settle") for one in linked(span)}) == 2)
    appended, processed = (
        {span.attributes["messaging.message.id"]: span for span in spans(name)}
        for name in ("append", "process billing")
    )
    for event_id, span in processed.items():
        assert [span.parent.span_id] == linked(span) == [appended[event_id].context.span_id]
        assert (span.kind, span.parent.is_remote) == (SpanKind.CONSUMER, True)
    assert spans("invoice")[-1].parent.span_id == processed[good].context.span_id
    assert spans("invoice")[-1].context.trace_id == request.get_span_context().trace_id
    assert (failure(processed[good]), failure(processed[bad])) == (None, f"{Reject.__module__}.Reject")
    claims = {span.context.span_id: span for span in spans("claim billing")}
    assert all(span.parent is None and span.links for span in claims.values())
    for span in spans("deliver billing") + spans("settle billing"):
        assert linked(span) == linked(claims[span.parent.span_id])
    assert "handler_rejected" in map(failure, spans("deliver"))
    assert set(map(failure, spans("settle"))) == {None}


async def test_failed_claims_and_settlements_have_the_error_status(database, lean_kernel, spans):
    """First a receipt does not match, then the dispatcher loses its privileges during a call."""
    held = HeldConsumer()

    async def answer(claims):
        return [acknowledged(claims[0], consumer_name="wrong")] if len(transport.calls) == 1 else await held(claims)

    transport = ScriptedTransport(answer)
    append(database, Paid())
    async with serving(database, (QUICK, transport), listening=False):
        await held.called.wait()
        lean_kernel.run("revoke usage on schema seapost from seapost_dispatcher")
        held.released.set()
        await eventually_async(lambda: set(map(failure, spans("settle"))) == {"ack_invalid", "settle_failed"})
        await eventually_async(lambda: any(map(failure, spans("claim"))))


async def test_a_deferral_fails_its_span_only_with_a_cause(database, spans):
    """A busy consumer is no error, but an unavailable broker is."""
    answers = [Retryable(ErrorCode.DEFERRED), Retryable(ErrorCode.DEFERRED, "broker_unavailable", reached=False)]

    async def answer(claims):
        return [answers.pop(0) if answers else acknowledged(claims[0])]

    append(database, Paid())
    async with serving(database, (QUICK, ScriptedTransport(answer)), listening=False):
        await eventually_async(lambda: list(map(failure, spans("deliver"))) == [None, "deferred", None])


def test_a_payload_cannot_supply_the_trace_context():
    """Only the envelope's own fields are read."""
    with recording(), trace.get_tracer("shop").start_as_current_span("other"):
        inner = seapost.prepare(Paid()).envelope
    outer = seapost.prepare(Unrouted())
    assert head_of(inner).traceparent == json.loads(inner)["correlation"]["traceparent"]
    nested = outer.envelope.replace(b'"payload":{}', b'"payload":' + inner)
    assert inner in nested
    assert head_of(nested) == ("", str(outer.event_id), "span.unrouted@1")
