"""A consumer reads back equal whatever `prepare` accepts; anything else is refused with the name of the field."""

import json
import pickle
from collections.abc import Sequence
from dataclasses import asdict, replace
from datetime import UTC, date, datetime
from decimal import Decimal
from functools import cached_property
from typing import Annotated, Any
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import pydantic
import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import AfterValidator, BeforeValidator, Field, PlainSerializer, SecretStr

from seapost.contracts.envelope import PreparedEvent, new_event_id
from seapost.contracts.events import Event, EventPart, EventRegistry
from seapost.contracts.schema_export import json_schema
from seapost.model.errors import ContractError, InvalidEnvelope, LimitExceeded
from seapost.outbox.append import envelopes_of, prepare
from tests.kit.event_models import ANYTHING, KEY, define, generated, models, opened, read_back, refusal

pytestmark = pytest.mark.req("APP-03")

Part = define({"n": int}, base=EventPart)
Plain = define({"x": int})
DOUBLE = {"double": pydantic.computed_field(property(lambda self: 2 * self.x), return_type=int)}
BASE64 = {"model_config": {"ser_json_bytes": "base64", "val_json_bytes": "base64"}}


@generated
@given(st.data())
def test_supported_fields_are_accepted_and_read_back_equal(data):
    """No combination of supported types, aliases, defaults and computed fields is refused or changed."""
    event = data.draw(data.draw(models(doubtful=False))[1])
    assert read_back(event) == event


@generated
@given(st.data())
def test_any_event_is_read_back_equal_or_refused_by_field(data):
    """Lossy fields and values that skipped validation never reach a consumer as something else."""
    event = data.draw(data.draw(models(doubtful=True))[1])
    event = event.model_copy(update=data.draw(st.just({}) | st.fixed_dictionaries({"f0": ANYTHING})))
    try:
        prepare(event, key=KEY, revision=1)
    except ContractError:
        assert refusal(event).pointer.startswith("/payload/f")
    else:
        assert read_back(event) == event


@pytest.mark.parametrize(
    ("annotation", "namespace", "value", "text"),
    [
        (int, DOUBLE, 2, b'{"double":4,"x":2}'),
        (int, {"x": Field(serialization_alias="orderId")}, 1, b'{"orderId":1}'),
        (int, {"x": Field(default=1, exclude=True)}, 1, b"{}"),
        (int | None, {"x": 1}, None, b'{"x":null}'),
        (SecretStr, {}, SecretStr("code"), b'{"x":"code"}'),
        (pydantic.Json[list[int]], {}, "[1, 2]", b'{"x":"[1,2]"}'),
        (Annotated[pydantic.Json[list[int]], BeforeValidator(json.dumps)], {}, [1], b'{"x":[1]}'),
        (Sequence[SecretStr], {}, (SecretStr("code"),), b'{"x":["code"]}'),
        (bytes, {}, b"text", b'{"x":"text"}'),
        (bytes, BASE64, b"\x89PNG", b'{"x":"iVBORw=="}'),
        (set[str], {}, set("gfedcba"), b'{"x":["a","b","c","d","e","f","g"]}'),
        (set[int], {}, {1, 8}, b'{"x":[8,1]}'),
        (Annotated[set[str], PlainSerializer(lambda s: sorted(s)[::-1])], {}, set("ab"), b'{"x":["b","a"]}'),
    ],
)
def test_the_wire_form_is_fixed(annotation, namespace, value, text):
    """Consumers in other languages and stored digests depend on these bytes."""
    event = define({"x": annotation}, namespace)(x=value)
    assert (opened(event).payload_text, read_back(event)) == (text, event)


@pytest.mark.parametrize(
    ("annotation", "namespace", "value", "pointer", "words"),
    [
        (bytes, {}, b"\x89hunter2", "/x", "base64"),
        (str, {"x": Field(exclude=True)}, "hunter2", "/x", "required"),
        (str, {"x": Field(default="", exclude=True)}, "hunter2", "/x", "exclude"),
        (Annotated[SecretStr, PlainSerializer(lambda _: "*")], {}, SecretStr("hunter2"), "/x", "another value"),
        (Annotated[str, AfterValidator(lambda text: text + "!")], {}, "hunter2", "/x", "validators"),
        (Annotated[str, PlainSerializer(int)], {}, "hunter2", "/x", "cannot be written"),
        (dict[str, Any], {}, {"a/b": [Decimal(1)]}, "/x/a~1b/0", "Decimal back as str"),
        (Part, {}, define({"more": str}, base=Part)(n=1, more="hunter2"), "/x", "back as"),
        (Part, {}, Part.model_construct(n="hunter2"), "/x/n", "integer"),
        (Part, {}, Part.model_construct(), "/x/n", "required"),
        (Any, {}, json.loads("[" * 63 + "]" * 63), "/x" + "/0" * 62, "64 levels"),
    ],
)
def test_a_refusal_names_the_field_and_not_its_value(annotation, namespace, value, pointer, words):
    """Each way of losing a value has a message that a developer can act on and a log may hold."""
    error = refusal(define({"x": annotation}, namespace)(x=value))
    assert error.pointer == f"/payload{pointer}"
    assert words in str(error)
    assert "hunter2" not in str(error)


def test_changes_after_construction_are_validated():
    """A frozen event still has mutable containers, and `model_copy` accepts any name."""
    event = define({"x": list[int]})(x=[1])
    assert refusal(event.model_copy(update={"typo": 1})).pointer == "/payload/typo"
    event.x.append("two")
    assert refusal(event).pointer == "/payload/x/1"


def test_the_largest_envelope_is_read_back():
    """The producer's size limit is the consumer's."""
    model = define({"x": str})
    largest = model(x="x" * (1_048_576 - len(opened(model(x="")).text)))
    assert read_back(largest) == largest
    assert isinstance(refusal(model(x=largest.x + "x")), LimitExceeded)


def test_a_secret_stays_masked_outside_the_envelope():
    """Logging an event after an append reveals nothing."""
    event = define({"x": SecretStr})(x=SecretStr("hunter2"))
    assert read_back(event).x.get_secret_value() == "hunter2"
    assert "hunter2" not in f"{event!r} {event.to_json()} {event.model_dump_json()}"


def test_a_computed_name_is_accepted_only_where_it_is_computed():
    """The structure stays closed, and its exported schema lists what is written."""
    model = define({"x": int, "part": Part}, {**DOUBLE, "x": Field(serialization_alias="X")})
    assert set(json_schema(model, "t")["properties"]) == {"X", "part", "double"}
    with pytest.raises(ContractError):
        model.decode({"X": 1, "double": 2, "part": {"n": 1, "double": 2}})


def test_a_time_in_the_repeated_hour_is_accepted():
    """Python calls it unequal to the same instant in any other zone; appends must not fail once a year."""
    moment = datetime(2026, 10, 25, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Berlin"))
    model = define({"x": datetime, "many": set[datetime], "keys": dict[datetime, int]})
    read = read_back(model(x=moment, many={moment}, keys={moment: 1}))
    assert [read.x, *read.many, *read.keys] == [datetime(2026, 10, 25, 1, 30, tzinfo=UTC)] * 3


def test_state_that_is_no_field_is_not_compared():
    """Private attributes, cached properties and the identity of a custom type do not cause a refusal."""

    class Code:
        def __init__(self, text):
            self.text = text

    class Local(EventPart):
        code: Annotated[Any, AfterValidator(Code), PlainSerializer(lambda code: code.text)]
        tags: Sequence[str] = ()
        _id: UUID = pydantic.PrivateAttr(default_factory=uuid4)

        @cached_property
        def upper(self):
            return self.code.text.upper()

    event = define({"x": Local})(x=Local(code="a"))
    assert event.x.upper == read_back(event).x.upper == "A"


def test_a_subclass_without_a_type_is_read_as_its_parent_unless_it_is_registered():
    """Its additional fields would be unknown to the consumers of the inherited event type."""

    class Boxed[T](Event, type="test.boxed@1"):
        x: T

    wider = define({"more": int}, base=Plain)
    assert read_back(define({}, base=Plain)(x=1), Plain) == Plain(x=1)
    assert refusal(wider(x=1, more=2)).pointer == "/payload/more"
    EventRegistry(wider)
    assert read_back(wider(x=1, more=2)).more == 2
    assert read_back(Boxed[Decimal](x=Decimal(1))).x == Decimal(1)


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ({"event": {"x": 1}}, "/payload"),
        ({"event": Event()}, "no event type"),
        ({"event_id": "01981f3c-5d2e-7a31-9c44-0f6f2b7f1d10"}, "/eventId"),
        ({"tenant": {"id": "acme"}}, "/tenant"),
        ({"correlation": "request-1"}, "/correlation"),
        ({"occurred_at": date(2026, 1, 1)}, "/occurredAt"),
        ({"correlation_id": "request-1"}, "option correlation_id"),
    ],
)
def test_a_wrong_argument_is_named(arguments, words):
    """No option is dropped silently or fails with an AttributeError."""
    with pytest.raises(ContractError, match=words):
        prepare(**{"event": Plain(x=1), "key": "k", "revision": 1, **arguments})


def test_a_prepared_event_from_elsewhere_is_validated():
    """A faithful copy is accepted; an edited one is opened as a consumer would."""
    event = prepare(Plain(x=1), key="k", revision=1)
    copies = [PreparedEvent(**asdict(event)), pickle.loads(pickle.dumps(event))]  # noqa: S301
    assert envelopes_of(copies) == [event.envelope] * 2
    for broken, words in [
        (replace(event, envelope=event.envelope + b" "), "not canonical"),
        (replace(event, envelope=event.envelope.replace(b"organization", b"team")), "/tenant/tenantKind"),
        (replace(event, event_id=new_event_id()), "event_id"),
        (Plain(x=1), "seapost.prepare"),
    ]:
        with pytest.raises(InvalidEnvelope, match=words):
            envelopes_of([broken])
