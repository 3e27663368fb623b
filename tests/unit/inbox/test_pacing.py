"""Transactions grow while a handler is quick, and shrink when it is slow, fails or conflicts."""

import math

import pytest

from seapost.inbox.scheduling.pacing import Pace


def measured(seconds):
    """The pace of a handler whose calls take so long."""
    pace = Pace(0.1, 256)
    pace.measured(seconds, 1, was_serial=False)
    return pace


@pytest.mark.parametrize(("seconds", "size", "width"), [(0.0001, 256, 2), (0.0213, 4, 42), (0.2, 1, math.inf)])
def test_size_and_width_follow_the_duration(seconds, size, width):
    """A transaction takes about its budget."""
    pace = measured(seconds)
    assert (pace.size, pace.width) == (size, width)


def test_failures_shrink_transactions_and_commits_grow_them():
    """Down to one event, and back to the maximum."""
    pace = measured(0.0001)
    for _ in range(8):
        pace.rolled_back(pace.size)
    assert pace.size == 1
    for _ in range(30):
        pace.committed(0.001)
    assert pace.size == 256


def test_conflicts_serialize_first_and_isolate_second():
    """Isolation ends after enough uneventful calls."""
    pace = measured(0.0001)
    pace.conflicted(was_serial=False)
    assert (pace.size, pace.width) == (256, 1)
    pace.conflicted(was_serial=True)
    assert (pace.size, pace.width) == (1, math.inf)
    pace.measured(0.05, 500, was_serial=False)
    assert pace.size == 256


def test_an_overloaded_machine_gets_larger_and_fewer_transactions():
    """There every step is slow, not only the handler. The budget returns to normal with the overhead."""
    pace = measured(0.0171)
    for overhead_seconds, expected in ((0.2, (29, 6)), (0.001, (5, 34))):
        for _ in range(20):
            pace.committed(overhead_seconds)
        assert (pace.size, pace.width) == expected
