"""Keys, plain nested models and 64-bit IDs, as they appear in the envelope."""

import json
from uuid import UUID

import pytest
from pydantic import BaseModel, model_validator

import seapost
from seapost.contracts.fields import Id64
from seapost.testing import build

pytestmark = pytest.mark.req("APP-03")


class Address(BaseModel):
    """A recursive model that knows nothing of Seapost."""

    city: str
    floor: int | None = None
    forward: "Address | None" = None  # noqa: UP037 - programs still quote a forward reference

    @model_validator(mode="after")
    def _has_city(self):
        assert self.city
        return self


class Moved(seapost.Event, type="moved"):
    """An event without an aggregate."""

    to: Address
    user: Id64
    friends: dict[Id64, Id64 | str] | None = None


def envelope(event=None, **arguments):
    """The prepared envelope, read by the standard library."""
    return json.loads(seapost.prepare(event or build(Moved), **arguments).envelope)


def test_an_event_without_a_key_is_its_own_aggregate():
    """No two such events share a key."""
    found = envelope()
    assert found["aggregate"] == {"kind": "moved", "id": found["eventId"], "revision": 1}


@pytest.mark.parametrize(
    ("key", "text"), [(0, "0"), (2**63, "9223372036854775808"), (UUID(int=10), "00000000-0000-0000-0000-00000000000a")]
)
def test_keys_are_stored_as_text(key, text):
    """Zero is a key like any other."""
    assert envelope(key=key, revision=2)["aggregate"] == {"kind": "moved", "id": text, "revision": 2}


@pytest.mark.parametrize("key", [None, True, 1.0, b"1", pytest.param(10**5000, id="huge")])
def test_other_keys_are_refused(key):
    """None with a revision is usually the ID of a row that is not saved yet."""
    with pytest.raises(seapost.ContractError, match="/aggregate/id"):
        envelope(key=key, revision=1)


@pytest.mark.parametrize("number", [0, 2**53 + 1, -(2**63), 2**64 - 1])
def test_plain_models_and_large_ids_arrive_unchanged(number):
    """The ID is a string on the wire and an integer on both sides."""
    event = Moved(to=Address(city="Oslo"), user=number, friends={number: "ann"})
    payload = envelope(event)["payload"]
    assert payload["to"] == {"city": "Oslo", "floor": None, "forward": None}
    assert payload["user"] == str(number)
    assert Moved.decode(payload) == event


@pytest.mark.parametrize("value", [2**64, -(2**63) - 1, True, 1.0, "01", "1\n", "1_0", "-0"])
def test_invalid_ids_are_refused(value):
    """The error names the field."""
    with pytest.raises(seapost.ContractError, match="/user"):
        Moved(to=Address(city="Oslo"), user=value)


def test_a_plain_model_is_validated_again_on_append():
    """Plain models are mutable, so construction proves nothing."""
    event = build(Moved)
    event.to.floor = "top"
    with pytest.raises(seapost.ContractError, match="/payload/to/floor"):
        envelope(event)
