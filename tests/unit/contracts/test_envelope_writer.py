"""The limits apply to the whole envelope, although the writer checks only the payload."""

import json

import pytest
import rfc8785

from seapost.contracts.envelope import Aggregate, Correlation, Tenant, build_envelope_of
from seapost.model.errors import LimitExceeded

pytestmark = pytest.mark.req("REF-01", "REF-02")

WIDE = '"\\' + "\N{SHIP}" * 198


def envelope_of(value):
    """An envelope with long identifiers that need escapes."""
    return build_envelope_of(
        {"value": value},
        event_type="order.placed@1",
        event_schema_version="1",
        producer="shop",
        aggregate=Aggregate("order", WIDE, 2**53 - 1),
        tenant=Tenant("user", WIDE, WIDE, WIDE),
        correlation=Correlation(WIDE, WIDE, WIDE),
    ).envelope


@pytest.mark.parametrize("value", ["plain", 1e21, 2.0, {"\N{SHIP}": 1, "\uff5e": 2}])
def test_the_bytes_are_canonical(value):
    """The reference encoder writes the same bytes."""
    envelope = envelope_of(value)
    assert json.loads(envelope)["payload"] == {"value": value}
    assert rfc8785.dumps(json.loads(envelope)) == envelope


def test_size_and_depth_include_the_header():
    """The largest and the deepest envelope are accepted; one more byte or level is not."""
    filler = "x" * (2**20 - len(envelope_of("")))
    nested = json.loads("[" * 62 + "]" * 62)
    for fits, exceeds in ((filler, filler + "x"), (nested, [nested])):
        assert json.loads(envelope_of(fits))["payload"] == {"value": fits}
        with pytest.raises(LimitExceeded):
            envelope_of(exceeds)
