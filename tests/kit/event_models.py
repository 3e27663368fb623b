"""Hypothesis strategies for event classes, together with values of their fields, and what a consumer reads."""

import json
import types
from collections.abc import Sequence
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum, IntEnum, StrEnum
from typing import Annotated, Any, Literal
from uuid import UUID

import pydantic
import pytest
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from pydantic import AfterValidator, AliasChoices, AliasPath, BeforeValidator, Field, PlainSerializer

from seapost.contracts.envelope_reader import open_envelope
from seapost.contracts.events import Event, EventPart
from seapost.model.errors import ContractError
from seapost.outbox.append import prepare
from tests.kit.properties import examples

generated = settings(
    max_examples=examples(150), deadline=None, print_blob=True, suppress_health_check=list(HealthCheck)
)

KEY = 'k,"payload":'
Size = Enum("Size", {"SMALL": "s", "LARGE": "l"})
Level = IntEnum("Level", {"LOW": 1, "HIGH": 2})
Payment = StrEnum("Payment", {"FAILED": "failed", "PAID": "paid"})
Refund = StrEnum("Refund", {"FAILED": "failed", "SENT": "sent"})

TEXTS = st.text(st.characters(codec="utf-8", min_codepoint=1), max_size=5)
INTEGERS = st.integers(-(2**53) + 1, 2**53 - 1)
DECIMALS = st.decimals(allow_nan=False, allow_infinity=False)
MOMENTS = st.datetimes(timezones=st.sampled_from([UTC, timezone(timedelta(hours=5, minutes=45))]))

KEYS = [(str, TEXTS), (int, INTEGERS), (UUID, st.uuids()), (Size, st.sampled_from(Size)), (date, st.dates())]
HASHABLE = [
    *KEYS,
    (bool, st.booleans()),
    (float, st.floats(-1e15, 1e15) | st.floats(1e21, allow_infinity=False)),
    (Decimal, DECIMALS),
    (datetime, MOMENTS),
    (time, st.times()),
    (timedelta, st.timedeltas(timedelta(days=-100_000), timedelta(days=100_000))),
    (Level, st.sampled_from(Level)),
    (Literal["a", 1], st.sampled_from(["a", 1])),
    (int | str, INTEGERS | TEXTS),
    (bytes, TEXTS.map(str.encode)),
    (pydantic.SecretStr, TEXTS.map(pydantic.SecretStr)),
    (pydantic.SecretBytes, TEXTS.map(str.encode).map(pydantic.SecretBytes)),
    (pydantic.Secret[Decimal], DECIMALS),
    (Annotated[str, AfterValidator(str.strip)], TEXTS),
]
SUPPORTED = [
    *HASHABLE,
    (pydantic.Json[dict[str, int]], st.dictionaries(TEXTS, st.integers(), max_size=2).map(json.dumps)),
    (pydantic.Base64Bytes, st.sampled_from([b"iVBORw==", b"AAA=", b""])),
    (set[str] | int, st.sets(TEXTS, max_size=3) | INTEGERS),
]
"""Pairs of an annotation and its values: append must accept each of them."""

ANYTHING = st.one_of(
    st.none(),
    st.integers(),
    st.floats(),
    st.binary(max_size=2),
    st.datetimes(),
    st.decimals(),
    st.sampled_from(["a", "\x00", "\ud800", (1,), {1}, {1: 2}, {"\ud800": 1}, [[]], object(), Size.SMALL]),
)
DOUBTFUL = [
    (Any, ANYTHING),
    (int, st.integers(min_value=2**53 - 2)),
    (float, st.floats(allow_nan=False, allow_infinity=False)),
    (bytes, st.binary(max_size=3)),
    (str, st.sampled_from(["a\x00", "\\u0000"])),
    (datetime, st.datetimes(timezones=st.just(timezone(timedelta(seconds=3208))))),
    (str | Decimal | datetime, TEXTS | DECIMALS | MOMENTS),
    (list[int] | tuple[int, ...], st.sampled_from([[1], (1,)])),
    (dict[int | str, int], st.just({1: 1, "1": 2})),
    (Annotated[int, AfterValidator(lambda n: n * 2)], st.integers(0, 2)),
    (Annotated[UUID, BeforeValidator(lambda value: value)], st.uuids()),
    (Annotated[float, PlainSerializer(lambda n: round(n, 1))], st.floats(0, 9)),
    (Annotated[int, PlainSerializer(lambda n: 1 // n)], st.integers(0, 2)),
]
"""Append may refuse these, depending on the value."""

RIVALS = [
    (Payment, Payment.FAILED),
    (Refund, Refund.FAILED),
    (Refund, Refund.SENT),
    (Literal[Refund.FAILED], Refund.FAILED),
    (str, "failed"),
    (Level, Level.LOW),
    (int, 1),
    (bool, True),
    (Decimal, Decimal(1)),
]
"""Branches for unions; most of their values equal one of another type."""


def define(annotations, namespace=(), base=Event, **keywords):
    """A new class with these fields; an event class has the type `test.generated@1`."""
    body = {"__annotations__": annotations, "__module__": __name__, **dict(namespace)}
    keywords |= {"type": "test.generated@1"} if base is Event else {}
    return types.new_class("Generated", (base,), keywords, lambda target: target.update(body))


def opened(event):
    """The envelope of an event, as an inbox opens it."""
    return open_envelope(prepare(event, key=KEY, revision=1).envelope)


def read_back(event, reader=None):
    """What a handler receives."""
    envelope = opened(event)
    return (reader or type(event)).decode_canonical(envelope.payload, envelope.payload_text)


def refusal(event):
    """The error of an event that must be refused."""
    with pytest.raises(ContractError) as caught:
        prepare(event, key=KEY, revision=1)
    return caught.value


@st.composite
def _field_types(draw, doubtful, depth):
    shape = draw(st.sampled_from(["leaf", "container", "set", "part"])) if depth else "leaf"
    if shape == "leaf":
        return draw(st.sampled_from(DOUBTFUL if doubtful and draw(st.booleans()) else SUPPORTED))
    if shape == "part":
        return draw(models(doubtful, depth - 1, EventPart))
    if shape == "set":
        item, items = draw(st.sampled_from(HASHABLE))
        kind = draw(st.sampled_from([set, frozenset]))
        return kind[item], st.lists(items, max_size=3).map(kind)
    (item, items), (key, keys) = draw(_field_types(doubtful, depth - 1)), draw(st.sampled_from(KEYS))
    lists = st.lists(items, max_size=2)
    containers = [
        (list[item], lists),
        (tuple[item, ...], lists.map(tuple)),
        (Sequence[item], lists | lists.map(tuple)),
        (dict[key, item], st.dictionaries(keys, items, max_size=2)),
        (item | None, st.none() | items),
    ]
    return draw(st.sampled_from(containers))


@st.composite
def models(draw, doubtful, depth=2, base=Event):
    """A class and a strategy for its instances. Each wire name of the field `f0` starts with `f0`, and so on."""
    annotations, namespace, values = {}, {}, {}
    for name in ("f0", "f1", "f2")[: draw(st.integers(1, 3))]:
        annotations[name], values[name] = draw(_field_types(doubtful, depth))
        choices = [
            {},
            {"default": None},
            {"alias": f"{name}Both"},
            {"serialization_alias": f"{name}Out"},
            {"validation_alias": AliasChoices(f"{name}In", AliasPath(f"{name}Path", 0))},
            *([{"exclude": True}, {"exclude": True, "default": None}] if doubtful else []),
        ]
        options = draw(st.sampled_from(choices))
        if "default" in options:
            annotations[name], values[name] = annotations[name] | None, values[name] | st.none()
        namespace[name] = Field(**options)
    if draw(st.booleans()):
        namespace["total"] = pydantic.computed_field(property(lambda _: 7), return_type=int)
    model = define(annotations, namespace, base)
    return model, st.fixed_dictionaries(values).map(lambda fields: model(**fields))
