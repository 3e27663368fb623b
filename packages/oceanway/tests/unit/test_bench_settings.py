"""What a measurement may be asked for."""

import pytest

from oceanway.bench.measure import SLICE_RUNS, SLICES_MIN, BenchSettings, growth_of
from seapost.model.errors import InvalidSetting


@pytest.mark.parametrize("wrong", [{"runs": 0}, {"rate": 0}, {"seconds": 0}, {"runs": 100_001}, {"growth": SLICE_RUNS}])
def test_a_measurement_that_says_nothing_is_refused(wrong: dict[str, int]) -> None:
    """The error names the setting; a growth has slices to compare at both ends."""
    with pytest.raises(InvalidSetting, match=next(iter(wrong))):
        BenchSettings(**wrong)


def test_growth_is_left_out_unless_asked_for() -> None:
    """It takes half an hour."""
    assert BenchSettings().growth == 0
    assert BenchSettings(growth=SLICES_MIN * SLICE_RUNS).growth == SLICES_MIN * SLICE_RUNS


def test_growth_is_what_a_line_through_all_slices_says() -> None:
    """One slow slice at the end says little about the others."""
    assert growth_of([2.0] * 6) == pytest.approx(1.0)
    assert growth_of([10.0, 11.0, 12.0, 13.0, 14.0]) == pytest.approx(1.4)
    assert growth_of([10.0] * 49 + [20.0]) < 1.2
