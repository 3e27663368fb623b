"""The ramp on the distributions of the workload table, in simulated time, and what each of its rules is good for."""

import math
from statistics import mean

import pytest

from seapost.inbox.scheduling.ramp import Obstacle, Ramp
from tests.workloads.rows import Work, bimodal, constant, hanging, log_normal
from tests.workloads.simulation import simulate

pytestmark = pytest.mark.req("DLV-24")
CEILING, SEEDS = 128, range(20)


def work(seconds=None, **options):
    """A backlog that takes about ten rounds at the ceiling."""
    return Work("effect", 1_000, seconds or log_normal(3), **options)


def runs(one, seeds=SEEDS, **options):
    """The index of a run is its seed."""
    return [simulate(Ramp(CEILING), one, seed, **options) for seed in seeds]


@pytest.mark.parametrize("seconds", [constant(2), log_normal(3), bimodal(1, 10), hanging(2, 0.03)])
@pytest.mark.parametrize("trouble", [{}, {"flaky": 0.2}, {"malformed": 0.05}, {"outage": (10, 20)}], ids=str)
def test_a_service_without_a_limit_gets_the_ceiling(seconds, trouble):
    """Whatever fails for other reasons."""
    limits = [one.limit for one in runs(work(seconds, **trouble))]
    assert mean(limits) >= 0.85 * CEILING, limits
    assert min(limits) >= 32, limits


@pytest.mark.parametrize("limit", [10, 40])
@pytest.mark.parametrize("options", [{}, {"failure_seconds": 3}, {"is_replay": True}], ids=str)
def test_a_service_that_refuses_under_load_gets_about_its_limit(limit, options):
    """Also if its refusals are slow, or every call is a retry."""
    for seed, one in enumerate(runs(work(refuses_above=limit), **options)):
        assert 0.6 * limit <= one.limit <= 1.3 * limit, seed
        assert one.failures <= 0.2, seed


@pytest.mark.parametrize(
    ("rule", "without", "case", "cost"),
    [
        ("_new_events_pass", False, work(malformed=0.2), "seconds"),
        ("_learn_failures", None, work(flaky=0.2), "seconds"),
        ("_excuse_failures", None, work(outage=(10, 20)), "seconds"),
        ("_most_failed", False, work(constant(0.1), refuses_above=3), "failures"),
        ("_quicker_calls_seconds", math.inf, work(bimodal(1, 10)), "seconds"),
        ("_is_slower", False, work(queues_above=15), "limit"),
        ("_has_queued", False, work(constant(1), queues_above=1), "peak"),
        ("_is_near_overload", False, work(refuses_above=10), "failures"),
        ("_careful_step", 0, work(refuses_above=15), "seconds"),
    ],
)
def test_a_workload_gets_worse_without_each_rule(monkeypatch, rule, without, case, cost):
    """By over a tenth. `_excuse_slowness` has its case in test_ramp.py: a service that has become slower by itself."""
    before = mean(getattr(one, cost) for one in runs(case, SEEDS[:5]))
    monkeypatch.setattr(Ramp, rule, lambda *_: without)
    assert mean(getattr(one, cost) for one in runs(case, SEEDS[:5])) > 1.1 * before


@pytest.mark.parametrize(
    ("case", "obstacle"),
    [
        (work(flaky=0.2), Obstacle.CEILING),
        (work(constant(0.1), refuses_above=3), Obstacle.FAILURES),
        (work(refuses_above=10), Obstacle.FAILURES),
        (work(queues_above=4), Obstacle.SLOWDOWN),
    ],
)
def test_the_ramp_knows_why_it_does_not_grow(case, obstacle):
    """`inbox.function_at_limit` reports it."""
    simulate(ramp := Ramp(CEILING), case, seed=1)
    assert ramp.obstacle is obstacle
