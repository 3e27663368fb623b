"""Assigned revisions and not-before times through every driver."""

import json
import pickle
from datetime import UTC, datetime, timedelta
from enum import Enum

import pytest

from seapost.contracts.envelope import new_event_id
from seapost.model.errors import ContractError
from seapost.outbox.append import prepare
from tests.conformance.test_append import Counted


@pytest.mark.scenario(cases=11)
@pytest.mark.req("KEY-07", "DLY-01")
def test_revisions_are_assigned_and_delays_stored(producer, shop):
    """A repeat uses up no revision, options survive pickling, and a key that imitates the envelope stays text."""
    if not producer.kind.refuses_autocommit:
        pytest.skip("plain SQL passes these options to outbox_append_v2")
    later, identity = datetime.now(UTC) + timedelta(days=1), new_event_id()
    key = f'{identity}é\\1","revision":1}}'
    delayed = prepare(Counted(n=2), key=key, revision="next", not_before=later)
    with producer.transaction():
        for _ in range(2):
            producer.append(Counted(n=1), key=key, revision="next", min_revision=9, event_id=identity)
        copied = pickle.loads(pickle.dumps(delayed))  # noqa: S301
        producer.append_many([copied, prepare(Counted(n=3), key=key, revision="next", min_revision=9)])
    assert shop.kernel.rows(
        "select distinct e.aggregate_revision, d.available_at = %s from seapost.outbox_events as e"
        " join seapost.outbox_deliveries as d using (event_id) where e.aggregate_id = %s order by 1",
        later,
        key,
    ) == [(9, False), (10, True), (11, False)]


@pytest.mark.req("APP-01")
def test_an_event_without_a_key_is_its_own_aggregate(producer, shop):
    """Equal payloads are separate events, each keyed by its ID."""
    with producer.transaction():
        ids = [producer.append(Counted(n=1)) for _ in range(2)]
    stored = "select aggregate_id, aggregate_revision from seapost.outbox_events where event_id = any (%s)"
    assert sorted(shop.kernel.rows(stored, ids)) == sorted((str(one), 1) for one in ids)


@pytest.mark.parametrize(
    ("options", "field"),
    [
        ({"revision": 1, "not_before": datetime.fromisoformat("2030-01-01")}, "not_before"),
        ({"revision": 1, "not_before": 60}, "not_before"),
        ({"revision": 1, "min_revision": 3}, "min_revision"),
        ({"revision": "next", "min_revision": 0}, "revision"),
        ({"revision": "last"}, "revision"),
    ],
)
def test_invalid_options_are_named(options, field):
    """Before the database is called."""
    with pytest.raises(ContractError, match=field):
        prepare(Counted(n=1), key="a", **options)


class Region(str, Enum):  # noqa: UP042 - unlike a StrEnum, it is formatted by its name
    """A key whose text and `format` differ."""

    NORTH = "north"


@pytest.mark.scenario(cases=10)
@pytest.mark.req("APP-03")
@pytest.mark.parametrize("count", [1, 3])
def test_header_columns_equal_the_envelope(producer, shop, count):
    """For keys that need escapes in JSON, SQL or an array, with a generated time and with a given one."""
    keys = [f"{new_event_id()} \\t\"é'{{,%s}}🌊", Region.NORTH]
    first = 1 + shop.kernel.value("select coalesce(max(aggregate_revision), 0) from seapost.event")
    expected = {}
    for key, options in zip(keys, ({"occurred_at": datetime(987, 6, 5, tzinfo=UTC)}, {}), strict=True):
        events = [prepare(Counted(n=n), key=key, revision=first + n, **options) for n in range(count)]
        with producer.transaction():
            assert producer.append_many(events) == count
        for n, event in enumerate(events):
            moment = datetime.fromisoformat(json.loads(event.envelope)["occurredAt"])
            expected[event.event_id] = ("north" if key is Region.NORTH else key, first + n, moment)
    stored = (
        "select event_id, aggregate_id, aggregate_revision, occurred_at from seapost.event where event_id = any (%s)"
    )
    assert {row[0]: row[1:] for row in shop.kernel.rows(stored, list(expected))} == expected
