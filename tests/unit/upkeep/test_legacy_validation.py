"""What an old row is: the same answer in every run, and a declaration that says nothing wrong."""

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any, override
from uuid import RFC_4122, UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

from seapost.contracts.envelope_reader import read_envelope
from seapost.model.errors import InvalidSetting
from seapost.upkeep.bootstrap.backfill import without_conflicts
from seapost.upkeep.bootstrap.legacy import LegacyFields, LegacyOutbox
from seapost.upkeep.bootstrap.validation import Historical, InvalidRow, LegacyRow, identity, validate
from tests.bootstrap import legacy, scene

MOMENTS = st.datetimes(datetime(1970, 1, 1), datetime(9999, 1, 1), timezones=st.just(UTC))  # noqa: DTZ001 - bounds
ROW: Mapping[str, str | None] = dict.fromkeys(legacy.Row.__dataclass_fields__) | {
    "id": "7",
    "kind": "placed",
    "version": "1",
    "order_id": "order-1",
    "revision": "1",
    "account": "acme",
    "created_at": "2025-05-01 12:00:00+00",
    "body": '{"total": "1.00"}',
}


def _judged(source: LegacyOutbox, **changes: str | None) -> Historical | InvalidRow:
    return validate(source, LegacyRow("7", {**ROW, **changes}), {})


@pytest.mark.req("BOOT-03", "F66")
@given(legacy_id=st.text(st.characters(codec="utf-8", exclude_characters="\0"), max_size=300), moment=MOMENTS)
def test_a_made_identifier_is_a_uuid_of_version_7_and_always_the_same(legacy_id: str, moment: datetime) -> None:
    """It begins with the old time to the millisecond, so partitions and order fit, and depends on nothing else."""
    made = identity("old", legacy_id, moment)
    assert (made.version, made.variant) == (7, RFC_4122)
    assert made == identity("old", legacy_id, moment) != identity("older", legacy_id, moment)
    assert made.int >> 80 == min((moment - datetime(1970, 1, 1, tzinfo=UTC)) // timedelta(milliseconds=1), 2**48 - 1)


@pytest.mark.req("BOOT-03")
def test_an_old_uuid_of_version_7_is_kept() -> None:
    """In whatever spelling it was stored; any other identifier is replaced and remembered."""
    source = scene.declared()()
    kept, made = _judged(source, uuid="01968BB7-CA00-76FC-BEC3-ECE629253366"), _judged(source, uuid="A-4711")
    assert isinstance(kept, Historical)
    assert isinstance(made, Historical)
    assert (str(kept.event_id), kept.legacy_id) == ("01968bb7-ca00-76fc-bec3-ece629253366", None)
    assert made.legacy_id == "A-4711"


@pytest.mark.req("F66")
def test_an_owners_own_code_speaks_of_one_row_only() -> None:
    """`convert` may repair what a mapping cannot say; a `ValueError` sets this row aside, with its words."""

    class Converted(scene.declared()):
        @override
        def convert(self, fields: LegacyFields, row: Mapping[str, str | None]) -> LegacyFields:
            if row["order_id"] is None:
                raise ValueError("a draft")
            return replace(fields, aggregate_id=f"O-{row['order_id']}")

    source = Converted()
    repaired, refused = _judged(source), _judged(source, order_id=None)
    assert isinstance(repaired, Historical)
    assert read_envelope(repaired.envelope).aggregate.id == "O-order-1"
    assert isinstance(refused, InvalidRow)
    assert (refused.classification, refused.reason) == ("envelope_damaged", "convert: a draft")


@pytest.mark.req("F66")
@pytest.mark.parametrize("changes", [{"revison": "1"}, {"revision": 1}])
def test_a_mistake_in_convert_sets_nothing_aside(changes: dict[str, Any]) -> None:
    """It would do so to every row, for good; the run ends instead, and names the row."""

    class Mistaken(scene.declared()):
        @override
        def convert(self, fields: LegacyFields, row: Mapping[str, str | None]) -> LegacyFields:
            return replace(fields, **changes)

    with pytest.raises(InvalidSetting, match="convert: row 7"):
        _judged(Mistaken())


def test_a_time_without_zone_needs_a_declared_one() -> None:
    """Nothing is guessed: without the zone the row is set aside, with it the moment is exact."""

    class Local(scene.declared()):
        time_zone = "Europe/Berlin"

    local = _judged(Local(), created_at="2025-05-01 12:00:00.5")
    assert isinstance(local, Historical)
    assert read_envelope(local.envelope).occurred_at == datetime(2025, 5, 1, 10, 0, 0, 500_000, tzinfo=UTC)
    refused = _judged(scene.declared()(), created_at="2025-05-01 12:00:00")
    assert isinstance(refused, InvalidRow)
    assert "time zone" in refused.reason


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"name": "Old Outbox"}, "name"),
        ({"columns": {"kind": "kind"}}, "unknown field 'kind'"),
        ({"columns": {"event_type": "kind"}}, "must map aggregate_id to a column"),
        ({"destinations": "billing"}, "a tuple of names"),
        ({"time_zone": "Mars/Olympus"}, "must be an IANA time zone"),
    ],
)
def test_a_wrong_declaration_names_the_attribute(change: dict[str, Any], words: str) -> None:
    """It is refused before any row is read."""
    with pytest.raises(InvalidSetting, match=words):
        type("Wrong", (scene.declared(),), change)()


def test_an_empty_declaration_says_what_is_missing() -> None:
    """The first attribute that nobody can guess is named."""
    with pytest.raises(InvalidSetting, match=r"LegacyOutbox\.name: must be set"):
        LegacyOutbox()


@pytest.mark.req("BOOT-06")
def test_of_two_that_share_something_the_first_goes_first() -> None:
    """Events that exclude each other never stand in one call, and their calls keep the order of the table."""
    source = scene.declared()()
    ids = [str(UUID(int=0x01968BB7CA00_7000_8000_000000000000 + place)) for place in range(3)]
    rows = [(ids[0], "1"), (ids[1], "1"), (ids[1], "2"), (ids[2], "3")]  # the third shares only with the second
    events = [_judged(source, uuid=event_id, revision=revision) for event_id, revision in rows]
    groups = without_conflicts([one for one in events if isinstance(one, Historical)])
    found = [[(str(one.event_id), str(one.revision[3])) for one in group] for group in groups]
    assert found == [[rows[0], rows[3]], [rows[1]], [rows[2]]]
