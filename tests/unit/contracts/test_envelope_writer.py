"""The fast path of `prepare` gives the same bytes and errors as the general one."""

import json
import re
from datetime import UTC, datetime, timedelta, timezone
from enum import StrEnum
from itertools import product

import pytest
from pydantic import JsonValue

from seapost import Event, Tenant, prepare
from seapost.contracts.envelope import SINGLE_TENANT, Correlation
from seapost.contracts.envelope_reader import read_exactly
from seapost.contracts.envelope_writer import write_from_template
from seapost.model.errors import ContractError, LimitExceeded

pytestmark = pytest.mark.req("REF-01", "REF-02")

WIDE = '"\\%b' + "\N{SHIP}" * 196
TENANT = Tenant("user", WIDE, WIDE, WIDE)
Region = StrEnum("Region", ["north"])


class Noted(Event, type="note.taken@1.2", producer="shop"):
    """Any payload."""

    value: JsonValue


class Unrouted(Event, type="note.lost"):
    """An event without a producer."""


def test_both_paths_agree():
    """An explicit ID or a correlation selects the general path."""
    events = [Noted(value=value) for value in ("%b", 1e21, 2**53, "\0", {"\N{SHIP}": 1, "\uff5e": 2})]
    for event, key, revision, tenant in product(
        [*events, Unrouted(), {}],
        [None, 0, WIDE, Region.north, "", " a", "\ud800"],
        [None, "next", 2**53 - 1, 2**53, 0, True, "1"],
        [SINGLE_TENANT, TENANT, None],
    ):
        arguments = {"key": key, "revision": revision, "tenant": tenant}
        try:
            prepare(event, **arguments, correlation=None)
        except ContractError as error:
            with pytest.raises(type(error), match=re.escape(str(error))):
                prepare(event, **arguments)
        else:
            fast = prepare(event, **arguments)
            moment = read_exactly(fast.envelope).occurred_at
            assert fast == prepare(event, **arguments, event_id=fast.event_id, occurred_at=moment)


def test_both_paths_agree_on_a_given_time():
    """A task has one. The same times are refused."""
    east = timezone(timedelta(hours=5, minutes=45))
    for moment in (datetime(2026, 1, 1, 1, tzinfo=east), datetime(999, 1, 1, 0, 0, 0, 7, UTC)):
        assert write_from_template(Noted(value=1), None, None, SINGLE_TENANT, None, moment)
        fast = prepare(Noted(value=1), occurred_at=moment, not_before=None)
        assert fast == prepare(Noted(value=1), occurred_at=moment, event_id=fast.event_id)
    for moment in (datetime.now(UTC).replace(tzinfo=None), datetime.min.replace(tzinfo=east), "2026", 0):
        with pytest.raises(ContractError, match="occurredAt"):
            prepare(Noted(value=1), occurred_at=moment)


def test_the_template_carries_the_trace():
    """A traced event takes the fast path too."""
    trace = f"00-{'a' * 32}-{'b' * 16}-01"
    written = write_from_template(Noted(value=1), "a", 1, TENANT, trace)
    assert read_exactly(written.envelope).correlation == Correlation(str(written.event_id), traceparent=trace)


def test_size_and_depth_include_the_header():
    """The largest and the deepest envelope are accepted; one more byte or level is not."""

    def envelope_of(value):
        return prepare(Noted(value=value), key=WIDE, revision=1, tenant=TENANT).envelope

    filler = "x" * (2**20 - len(envelope_of("")))
    nested = json.loads("[" * 62 + "]" * 62)
    for fits, exceeds in ((filler, filler + "x"), (nested, [nested])):
        assert json.loads(envelope_of(fits))["payload"] == {"value": fits}
        with pytest.raises(LimitExceeded):
            envelope_of(exceeds)
