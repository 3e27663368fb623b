"""Charts draw values to scale and leave missing data blank."""

from seapost.console import Chart


def test_bars_are_stacked():
    """The axis covers the sum, and the second series starts where the first ends."""
    chart = Chart("", ["a"], {"ok": [20], "failed": [10]}, bars=True)
    assert chart.top == 40
    assert chart.paths() == ["M12.00 100.00v-50.00h76.00v50.00z", "M12.00 50.00v-25.00h76.00v25.00z"]


def test_a_line_breaks_at_missing_data():
    """An interval without a report is neither zero nor interpolated."""
    chart = Chart("", list("abcd"), {"p50": [1, 2, None, 0]})
    assert chart.paths() == ["M2.50 50.00H12.50L37.50 0.00M77.50 100.00H87.50"]
    assert chart.describe(2) == "c: p50 –"
