"""A custom body is encoded like the standard one."""

import json
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum
from types import MappingProxyType
from uuid import UUID

import pytest
from pydantic import BaseModel, Field, create_model

import seapost
from seapost.transport.webhook_endpoint import InvalidEndpoint, _encoded

pytestmark = pytest.mark.req("WHK-02")
SECRET = "whsec_" + "A" * 32


class Plan(Enum):
    """Written as its value."""

    GOLD = "gold"


class Line(BaseModel):
    """Written with its aliases."""

    net_price: Decimal = Field(alias="netPrice")


class Patched(seapost.Event, type="user.patched@1", partial=True):
    """Written without the fields that are not set."""

    name: str = ""
    nickname: str | None = None


class Base(seapost.Event, type="value.sent@1"):
    """Gets one field."""


@pytest.mark.parametrize(
    ("kind", "value", "written"),
    [
        (Decimal, Decimal("19.90"), "19.90"),
        (datetime, datetime(2026, 3, 1, 12, tzinfo=UTC), "2026-03-01T12:00:00Z"),
        (datetime, datetime(2026, 3, 1, 12, tzinfo=timezone(timedelta(hours=2))), "2026-03-01T12:00:00+02:00"),
        (date, date(2026, 3, 1), "2026-03-01"),
        (time, time(12, 30), "12:30:00"),
        (timedelta, timedelta(days=30), "P30D"),
        (UUID, UUID(int=7), "00000000-0000-0000-0000-000000000007"),
        (Plan, Plan.GOLD, "gold"),
        (tuple[Decimal, ...], (Decimal(1),), ["1"]),
        (dict[date, Decimal], {date(2026, 3, 1): Decimal(1)}, {"2026-03-01": "1"}),
        (list[Line], [Line(netPrice=Decimal(1))], [{"netPrice": "1"}]),
    ],
)
def test_a_value_is_written_as_in_a_payload(kind, value, written):
    """At any depth."""
    event = create_model("Sent", __base__=Base, __cls_kwargs__={"type": "value.sent@2"}, value=kind)(value=value)
    body = json.loads(_encoded({"value": value, "nested": MappingProxyType({"value": value})}))
    assert body == {"value": written, "nested": event.to_json()}
    assert event.to_json() == {"value": written}


def test_a_partial_event_has_only_the_fields_that_were_set():
    """A default would tell the receiver to clear the field."""
    assert _encoded({"data": Patched(name="Ada")}) == b'{"data":{"name":"Ada"}}'


@pytest.mark.parametrize("value", [object(), iter([1]), [iter([1])], Decimal("NaN"), float("inf"), "\ud800", b"\xff"])
def test_a_bad_body_is_no_fault_of_the_endpoint(value):
    """Only an error with an endpoint's ID makes it count as failing."""
    with pytest.raises(InvalidEndpoint, match=r"^body: must") as bad_body:
        seapost.WebhookEndpoint(1, "https://a.example", [SECRET], body={"value": value})
    with pytest.raises(InvalidEndpoint, match=r"^url: must") as bad_url:
        seapost.WebhookEndpoint(1, "ftp://a.example", [SECRET], body={})
    assert (bad_body.value.endpoint_id, bad_url.value.endpoint_id) == (None, "1")
