"""A handler gets the types that were appended, and from a partial update the same set of fields."""

import operator
import re
from collections import OrderedDict
from datetime import UTC, datetime
from decimal import Decimal
from functools import reduce
from typing import Annotated, Any, NewType, TypeAliasType
from uuid import UUID, uuid4

import pydantic
import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import BaseModel, Field
from pydantic_core import MISSING

from seapost.contracts.events import EventPart
from seapost.contracts.evolution import incompatibilities, payload_schema
from seapost.model.errors import ContractError
from tests.kit.event_models import RIVALS, Level, Payment, Refund, define, generated, opened, read_back, refusal

pytestmark = pytest.mark.req("APP-03")

MEMBER = re.compile(r"<(Payment|Refund|Level)\.")
Either = Payment | Refund
Row = define({"x": Either}, base=EventPart)
Paid = define({"x": Payment}, base=EventPart)
OPTIONAL = {"a": str | None, "b": str | None}, {"a": None, "b": None}


class Box[T](BaseModel):
    """A plain generic model."""

    x: T


class Moment(datetime):
    """As from pendulum or freezegun."""


def spelled(value):
    """A value as plain data, with every type and every set field."""
    if isinstance(value, BaseModel):
        return type(value), {name: spelled(getattr(value, name)) for name in value.__pydantic_fields_set__}
    if isinstance(value, dict):
        return sorted((repr(key), spelled(item)) for key, item in value.items())
    if isinstance(value, (list, tuple)):
        return type(value), [spelled(item) for item in value]
    return repr(value)


def is_same(sent, read):
    """Whether every type is kept, except that an enum member and its plain value may stand for each other."""
    one, other = str(spelled(sent)), str(spelled(read))
    return one == other if bool(MEMBER.search(one)) == bool(MEMBER.search(other)) else sent == read


@st.composite
def nested_unions(draw):
    """An annotation with a union at some depth, and a value."""
    branches = draw(st.lists(st.sampled_from(RIVALS), min_size=1, max_size=3))
    kind, value = reduce(operator.or_, [kind for kind, _ in branches]), draw(st.sampled_from(branches))[1]
    if draw(st.booleans()):
        kind, value = draw(st.sampled_from([(frozenset[kind], frozenset({value})), (dict[kind, int], {value: 0})]))
    for _ in range(draw(st.integers(0, 3))):
        if base := draw(st.sampled_from([None, EventPart, BaseModel])):
            kind = define({"x": kind}, base=base)
            value = kind(x=value)
        else:
            shapes = [(list[kind], [value]), (tuple[int, kind], (0, value)), (dict[str, kind], {"k": value})]
            kind, value = draw(st.sampled_from([*shapes, (kind | None, value)]))
    return kind, value


@generated
@given(nested_unions())
def test_an_event_is_refused_exactly_if_a_type_would_change(drawn):
    """At any depth, in keys and sets, and in plain models."""
    model = define({"x": drawn[0]})
    event = model(x=drawn[1])
    try:
        is_kept = is_same(event, model.decode(event.model_dump_json(warnings=False)))
    except ContractError:
        is_kept = False
    if is_kept:
        assert is_same(event, read_back(event))
    else:
        assert refusal(event).pointer.startswith("/payload/x")


@st.composite
def updates(draw, base=None, depth=2):
    """An instance of a generated partial class, with some fields set, some cleared and some left out."""
    annotations, defaults, values = {}, {}, {}
    for name in "abc":
        kind, value = draw(st.sampled_from([(str, "x"), (str, ""), (Decimal, Decimal(1)), (Payment, Payment.PAID)]))
        defaults[name] = draw(st.sampled_from([None, value]))
        if depth and name == "c":
            value = draw(updates(draw(st.sampled_from([EventPart, BaseModel])), depth - 1))
            kind, value = draw(st.sampled_from([(type(value), value), (list[type(value)], [value])]))
            defaults[name] = None
        annotations[name] = kind | None
        values |= draw(st.sampled_from([{}, {name: None}, {name: value}]))
    keywords = ({"base": base} if base else {}) | ({} if base is BaseModel else {"partial": True})
    return define(annotations, defaults, **keywords)(**values)


@generated
@given(updates())
def test_any_partial_update_arrives_with_its_set_fields(event):
    """None is refused, and none changes."""
    assert spelled(read_back(event)) == spelled(event)


@pytest.mark.parametrize(
    ("annotation", "value", "pointer"),
    [
        (Either, Refund.FAILED, ""),
        (frozenset[int] | set[int], {1}, ""),
        (list[Row], [Row(x=Payment.FAILED), Row(x=Refund.FAILED)], "/1/x"),
        (list[Paid], [Paid.model_construct(x=Refund.FAILED)], "/0/x"),
        (dict[Either, int], {Refund.FAILED: 1}, ""),
        (Box[Either], Box[Either](x=Refund.FAILED), "/x"),
        (pydantic.RootModel[list[Either]], pydantic.RootModel[list[Either]]([Refund.FAILED]), "/0"),
        (pydantic.Secret[Either], Refund.FAILED, ""),
        (TypeAliasType("Open", Annotated[Payment, "known"] | NewType("Other", Refund)), Refund.FAILED, ""),
    ],
)
def test_a_changed_type_is_refused_by_field(annotation, value, pointer):
    """`==` holds for each of these."""
    error = refusal(define({"x": annotation})(x=value))
    assert (error.pointer, error.rule) == (f"/payload/x{pointer}", "round_trip")
    assert "back as" in error.message


def test_an_ordered_dictionary_must_keep_its_order():
    """The canonical form sorts keys."""
    kind = define({"x": OrderedDict[str, int]})
    assert "sorted" in refusal(kind(x=OrderedDict(z=1, a=2))).message
    assert list(read_back(kind(x=OrderedDict(a=2, z=1))).x) == ["a", "z"]


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (Either, Payment.FAILED),
        (Either, Refund.SENT),
        (str, Refund.FAILED),
        (str | Refund, Refund.FAILED),
        (Refund | str, Refund.FAILED),
        (Refund | str, "failed"),
        (int | Level, Level.LOW),
        (float, 1),
        (int | float | Level, 5.0),
        (Payment | None, "paid"),
        (datetime | Level, Moment(2026, 1, 1, tzinfo=UTC)),
        (dict[str, Any], OrderedDict(a=Refund.FAILED, b=[1.0, Level.LOW])),
        (pydantic.JsonValue, {"a": [1.0, True]}),
    ],
)
def test_an_equal_value_of_the_declared_type_is_accepted(annotation, value):
    """A default is not validated, so it keeps the type that it was written with."""
    assert read_back(define({"x": annotation}, {"x": value})()).x == value


def test_only_a_partial_update_changes_the_bytes():
    """An ordinary event writes its defaults and omits None, as stored events do. Switching needs a new version."""
    fields = OPTIONAL[0] | {"n": int}, OPTIONAL[1] | {"n": 1}
    ordinary, partial = define(*fields), define(*fields, partial=True)
    assert opened(ordinary(a=None)).payload_text == b'{"n":1}'
    assert opened(partial(a=None)).payload_text == b'{"a":null}'
    assert read_back(define({}, base=partial)(a=None), partial).model_dump(exclude_unset=True) == {"a": None}
    assert incompatibilities(payload_schema(ordinary), payload_schema(partial))


def test_what_a_partial_update_cannot_keep_is_refused():
    """Each refusal names the field or class to change."""
    part = define(*OPTIONAL, base=EventPart)
    error = refusal(define({"x": part}, partial=True)(x=part(a=None)))
    assert (error.pointer, "partial=True" in error.message) == ("/payload/x/a", True)
    assert refusal(define({"x": UUID}, {"x": Field(default_factory=uuid4)}, partial=True)()).pointer == "/payload/x"
    with pytest.raises(TypeError, match="needs partial=True"):
        define({"x": list[define(*OPTIONAL, base=EventPart, partial=True)]})


def test_an_undeclared_partial_update_is_reported():
    """When code asks what is set."""
    patch, event = define(*OPTIONAL, base=BaseModel), read_back(define(*OPTIONAL)(a=None))
    for ask in (
        lambda: event.model_dump(exclude_unset=True),
        lambda: event.model_dump_json(exclude_unset=True),
        lambda: event.model_fields_set,
    ):
        with pytest.warns(UserWarning, match="partial=True"):
            ask()
    assert define({"x": patch}, partial=False)(x=patch()).model_fields_set == {"x"}
    sentinel = define({"a": str | None | MISSING, "b": str | None | MISSING}, {"a": MISSING, "b": MISSING})
    assert read_back(sentinel(a=None)).model_dump(exclude_unset=True) == {"a": None}


class Update(BaseModel):
    """The body of a PATCH request."""

    name: str | None = None
    phone: str | None = Field(None, alias="tel")


class Updates(pydantic.RootModel[list[Update]]):
    """Several of them."""


@pytest.mark.parametrize("given", [{}, {"name": "Bob"}, {"tel": None}, {"name": None, "tel": "1"}], ids=str)
@pytest.mark.parametrize(
    ("annotation", "wrap", "unwrap"),
    [
        (Update, lambda one: one, lambda one: one),
        (Update | None, lambda one: one, lambda one: one),
        (list[Update], lambda one: [Update(name="Ada"), one], lambda found: found[1]),
        (dict[UUID, Update], lambda one: {uuid4(): one}, lambda found: found.popitem()[1]),
        (Updates, lambda one: Updates([one]), lambda found: found.root[0]),
    ],
)
def test_the_body_of_a_patch_keeps_its_unset_fields(annotation, wrap, unwrap, given):
    """The handler gets what the request had, so it erases no other column."""
    event = read_back(define({"x": annotation})(x=wrap(Update(**given))))
    assert unwrap(event.x).model_dump(exclude_unset=True, by_alias=True) == given


def test_other_nested_defaults_are_written():
    """Otherwise a stored event would change its meaning with the code. `partial=False` writes a PATCH's too."""
    price = define({"currency": str, "note": str | None}, {"currency": "EUR", "note": None}, base=BaseModel)
    assert opened(define({"x": price})(x=price())).payload == {"x": {"currency": "EUR", "note": None}}
    assert opened(define({"x": Update}, partial=False)(x=Update())).payload == {"x": {"name": None, "tel": None}}
