"""What the drill of the demo calls equal: everything on both sides, or it says how much is not."""

from dataclasses import replace

import pytest

from examples.flights.drill import Digests, compare
from tests.kit.builders import new_event_id

FIRST, SECOND = new_event_id(), new_event_id()
SOURCE: Digests = {(FIRST, ""): b"1", (FIRST, "mileage"): b"2", (SECOND, ""): b"3"}


@pytest.mark.req("TST-43")
def test_a_whole_restore_holds() -> None:
    """Every event and every receipt has the digest that it had."""
    drilled = compare(SOURCE, dict(SOURCE), projections_equal=2, has_passed=True)
    assert drilled.holds
    assert drilled.line() == "evidence: events=2 deliveries=1 digests_equal=3 digests_different=0 projections_equal=2"


@pytest.mark.req("TST-43")
@pytest.mark.parametrize(
    "after",
    [
        {key: digest for key, digest in SOURCE.items() if key != (FIRST, "mileage")},
        SOURCE | {(FIRST, "mileage"): b"another"},
        SOURCE | {(SECOND, "mileage"): b"4"},
    ],
    ids=["missing", "another", "too many"],
)
def test_one_difference_fails_the_drill(after: Digests) -> None:
    """A digest that is missing, another one, or there without a reason, counts once."""
    drilled = compare(SOURCE, after, projections_equal=2, has_passed=True)
    assert drilled.digests_different == 1
    assert not drilled.holds


def test_digests_alone_are_not_enough() -> None:
    """A table that differs fails the drill, and so does a fault that the kernel found, or nothing to compare."""
    drilled = compare(SOURCE, dict(SOURCE), projections_equal=2, has_passed=True)
    assert not replace(drilled, projections_equal=1).holds
    assert not replace(drilled, has_passed=False).holds
    assert not compare({}, {}, projections_equal=2, has_passed=True).holds
