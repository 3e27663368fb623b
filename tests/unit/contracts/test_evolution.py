"""Which changes of an event class are breaking, and how consumers read added fields."""

from decimal import Decimal
from typing import Annotated, Literal

import pytest
from pydantic import BaseModel, Field, create_model

from oceanway.contracts.release import application
from seapost import ContractError, Event, EventPart
from seapost.contracts.canonical import encode
from seapost.contracts.evolution import incompatibilities, payload_schema
from seapost.contracts.fields import Id64

pytestmark = pytest.mark.req("SET-39")
OPTIONAL = (str | None, None)


class Closed(Event, closed=True):
    """Rejects unknown fields."""


class Tree(BaseModel):
    """A recursive plain model."""

    parent: "Tree | None" = None  # noqa: UP037 - programs still quote a forward reference


def part(base=EventPart, **fields):
    """A model with these fields."""
    return create_model("Part", __base__=base, **fields)


def broken(old, new, base=Event):
    """The pointers of the breaking changes between two sets of fields."""
    return [place for place, _ in incompatibilities(*(payload_schema(part(base, **one)) for one in (old, new)))]


@pytest.mark.parametrize(
    ("old", "new", "places"),
    [
        (int, Annotated[int, Field(description="count")], []),
        (int | str, str | int, []),
        (Literal["a", "b"], Literal["b", "a"], []),
        (Tree, part(Tree, note=OPTIONAL), []),
        (list[part(n=int)] | None, list[part(n=int, note=OPTIONAL)] | None, []),
        (list[part(n=int)] | None, list[part(n=int, title=str)] | None, ["/x/*/title"]),
        (Tree, part(Tree, n=int), ["/x/n"]),
        (int, Id64, ["/x"]),
        (str, Decimal, ["/x"]),
        (int, int | None, ["/x"]),
        (str, OPTIONAL, ["/x"]),
        (int, Annotated[int, Field(ge=0)], ["/x"]),
        (Literal["a", "b"], Literal["a", "b", "c"], ["/x"]),
        (dict[str, int], dict[str, str], ["/x/*"]),
        (tuple[int, str], tuple[int, int], ["/x/*"]),
    ],
)
@pytest.mark.filterwarnings("ignore:A consumer of .* would read the unset fields")
def test_changes_are_judged_in_both_directions(old, new, places):
    """A change and its rollback get the same verdict."""
    assert broken({"x": old}, {"x": new}) == broken({"x": new}, {"x": old}) == places


def test_optional_fields_break_only_when_renamed_or_closed():
    """A renamed optional field would be dropped silently."""
    assert broken({}, {"a": OPTIONAL}) == []
    assert broken({}, {"a": OPTIONAL}, Closed) == ["/a"]
    assert broken({"a": OPTIONAL}, {"b": OPTIONAL}) == ["/a"]


def test_unknown_fields_are_ignored_at_any_depth():
    """Known fields are still validated, and a closed class refuses the payload."""
    for line in (part(price=Decimal), part(BaseModel, price=Decimal)):
        payload = {"new": 1, "lines": [{"price": "1.50", "new": 2}]}
        event = part(Event, lines=list[line])
        assert event.decode_received(payload, encode(payload)).to_json() == {"lines": [{"price": "1.50"}]}
        with pytest.raises(ContractError, match="/new"):
            part(Closed, lines=list[line]).decode_received(payload, encode(payload))
        payload["lines"][0]["price"] = "free"
        with pytest.raises(ContractError, match="/lines/0/price"):
            event.decode_received(payload, encode(payload))


def test_a_model_that_collects_extra_fields_keeps_them():
    """An unknown field elsewhere in the payload does not empty it."""

    class Bag(BaseModel, extra="allow"):
        pass

    payload = {"new": 1, "bag": {"colour": "red"}}
    assert part(Event, bag=Bag).decode_received(payload, encode(payload)).bag.colour == "red"


def test_oceanway_events_are_closed():
    """Billing never ignores part of an event."""
    assert {payload_schema(event)["x-closed"] for event in application().events} == {True}
