"""Paired rounds cancel a machine's drift, stop when their halves agree, and say when they did not."""

from collections import Counter
from itertools import chain, count, repeat

import pytest

from benchmarks.formatting import paired
from benchmarks.rounds import Budget, NotRun, Rounds, Sample, alternate, order

BUDGET = Budget(rounds_min=4, seconds_min=0, rounds_max=12, seconds_max=3_600)
WARM_UP = 1e9


def _turns(values):
    for value in chain([WARM_UP], values):
        if isinstance(value, Exception):
            raise value
        yield Sample(value)


def _run(budget=BUDGET, *, is_pooled=False, **values):
    turns = {name: _turns(found) for name, found in values.items()}
    return alternate(Rounds("theirs", is_pooled), turns, dict.fromkeys(values, budget), print)


def test_the_ratio_is_the_median_of_the_pairs():
    """The machine's speed varies eightfold and one turn is disturbed; the quotient of the medians would be 0.67."""
    ratio = _run(Budget(4, 0, 4, 0), ours=[50, 100, 300, 400], theirs=[100, 200, 400, 800]).ratio("ours")
    assert (ratio.value, ratio.halves, ratio.is_converged) == (0.5, (0.5, 0.625), False)


def test_each_contestant_runs_until_its_halves_agree_or_the_cap():
    """The reference stays for the last of them."""
    rounds = _run(steady=repeat(2), late=chain([1], repeat(2)), rising=count(1), theirs=repeat(1))
    assert {name: len(found) for name, found in rounds.samples.items()} == {
        "steady": 4,
        "late": 6,
        "rising": 12,
        "theirs": 12,
    }
    assert [paired(rounds.ratio(name)) for name in ("steady", "late", "rising")] == ["2 ×", "2 ×", "†"]


def test_the_time_cap_ends_a_run_and_two_rounds_never_converge():
    """Even if they are equal."""
    assert paired(_run(Budget(2, 0, 12, 0), ours=repeat(1), theirs=repeat(1)).ratio("ours")) == "†"


@pytest.mark.req("orbit:P6-05")
def test_a_stall_counts_in_a_pooled_ratio():
    """The median would say that an old snapshot costs nothing."""
    rounds = _run(Budget(4, 0, 4, 0), is_pooled=True, ours=[100, 20, 100, 100], theirs=repeat(100))
    assert rounds.ratio("ours").value == pytest.approx(0.5)


def test_a_contestant_that_fails_has_no_figure_and_stops_no_other():
    """Its earlier turns are dropped too."""
    rounds = _run(broken=[1, 1, OSError("gone\nlog")], absent=[NotRun("no Node")], ours=repeat(3), theirs=repeat(1))
    assert rounds.failures == {"broken": "failed: gone", "absent": "not run: no Node"}
    assert (rounds.median("broken"), rounds.ratio("broken"), rounds.ratio("ours").value) == (None, None, 3)


@pytest.mark.parametrize("names", ["ab", "abc", "abcde"])
def test_everyone_takes_every_place_equally_often(names):
    """And goes before any other as often as after."""
    orders = [order(names, number) for number in range(2 * len(names))]
    assert set(Counter(pair for one in orders for pair in enumerate(one)).values()) == {2}
    assert sum(one.index("a") < one.index("b") for one in orders) == len(names)
