"""The work loop: it works until there is nothing, rests without sleeping through an order, and survives its steps."""

import time
from dataclasses import replace
from threading import Event, Thread

import pytest

from oceanway.pipeline.works.activity import QUIET_SECONDS, Activity
from oceanway.pipeline.works.loop import REST_FACTOR, Pace, WorkLoop, run_loops
from seapost.model.errors import InvalidSetting
from tests.kit.eventually import eventually
from tests.kit.monotonic import ManualClock

LONG = Pace(batch=7, idle_seconds_min=60, idle_seconds_max=60, failure_seconds_min=60, failure_seconds_max=60)
SHORT = Pace(
    batch=7, idle_seconds_min=0.001, idle_seconds_max=0.002, failure_seconds_min=0.001, failure_seconds_max=0.002
)


def test_a_step_that_did_something_is_followed_at_once_and_gets_the_batch_size() -> None:
    """Three full steps and an empty one: the loop rests only after the empty one, and stops out of its rest."""
    stop, counts, limits = Event(), [7, 7, 3, 0], list[int]()

    def step(limit: int) -> int:
        limits.append(limit)
        if len(limits) == len(counts):
            stop.set()
        return counts[len(limits) - 1]

    loop = WorkLoop("count", step, LONG)
    loop.run(stop)
    assert limits == [7, 7, 7, 7]
    assert loop.done == 17


class _Stop(Event):
    """Notes for how long it was waited for, and lets no time pass."""

    def __init__(self) -> None:
        super().__init__()
        self.waits: list[float | None] = []

    def wait(self, timeout: float | None = None) -> bool:
        """Come back at once."""
        self.waits.append(timeout)
        return self.is_set()


def test_after_a_step_that_was_not_full_more_may_come() -> None:
    """A full step is followed at once; after a partial one the loop lingers."""
    stop, counts = _Stop(), [7, 3, 7, 1]

    def step(_limit: int) -> int:
        count = counts.pop(0)
        if not counts:
            stop.set()
        return count

    WorkLoop("linger", step, replace(LONG, linger_seconds=0.25)).run(stop)
    assert stop.waits == [0.25, 0.25]


@pytest.mark.parametrize("fails", [False, True], ids=["idle", "failing"])
def test_a_resting_loop_stops_at_once(fails: bool) -> None:
    """A rest of a minute ends with the order to stop."""
    stop, stepped = Event(), Event()

    def step(_limit: int) -> int:
        stepped.set()
        if fails:
            raise ConnectionError("no database")
        return 0

    thread = Thread(target=WorkLoop("rest", step, LONG).run, args=(stop,))
    thread.start()
    assert stepped.wait(10)
    began = time.monotonic()
    stop.set()
    thread.join(10)
    assert not thread.is_alive()
    assert time.monotonic() - began < 5


def test_a_loop_survives_its_failing_steps_and_goes_on() -> None:
    """Two failures, then work: the loop counts both and stays."""
    stop, calls = Event(), list[int]()

    def step(_limit: int) -> int:
        calls.append(len(calls))
        if len(calls) <= 2:
            raise ConnectionError("no database")
        stop.set()
        return 1

    loop = WorkLoop("survivor", step, SHORT)
    loop.run(stop)
    assert (loop.failures, loop.done) == (2, 1)


def test_a_running_step_finishes_before_the_loop_stops() -> None:
    """The order to stop comes in the middle of a step."""
    stop, inside, go_on = Event(), Event(), Event()

    def step(_limit: int) -> int:
        inside.set()
        assert go_on.wait(10)
        return 5

    loop = WorkLoop("finish", step, LONG)
    thread = Thread(target=loop.run, args=(stop,))
    thread.start()
    assert inside.wait(10)
    stop.set()
    go_on.set()
    thread.join(10)
    assert loop.done == 5


def test_loops_of_one_process_run_beside_each_other() -> None:
    """Each of two loops waits for a step of the other one, and both end with one order."""
    stop = Event()
    turns = {"first": Event(), "second": Event()}

    def step_of(mine: str, other: str) -> WorkLoop:
        def step(_limit: int) -> int:
            turns[mine].set()
            assert turns[other].wait(10)
            stop.set()
            return 0

        return WorkLoop(mine, step, SHORT)

    run_loops([step_of("first", "second"), step_of("second", "first")], stop)
    assert all(turn.is_set() for turn in turns.values())


@pytest.mark.parametrize(
    "wrong",
    [
        {"batch": 0},
        {"linger_seconds": -0.1},
        {"idle_seconds_min": 0.0},
        {"idle_seconds_max": 0.001},
        {"failure_seconds_min": 9.0},
    ],
    ids=lambda one: next(iter(one)),
)
def test_a_pace_that_never_works_or_never_rests_is_refused(wrong: dict[str, float]) -> None:
    """Settings name their rule."""
    with pytest.raises(InvalidSetting):
        Pace(**wrong)  # pyright: ignore[reportArgumentType]


async def _coroutine_step(_limit):
    return 1


def _generator_step(_limit):
    yield 1


@pytest.mark.parametrize("lazy", [_coroutine_step, _generator_step])
def test_a_step_whose_body_did_not_run_is_a_failure(lazy):
    """It is counted as failed and does not end the loop's thread."""
    stop = Event()
    loop = WorkLoop("lazy", lambda limit: stop.set() or lazy(limit), SHORT)
    loop.run(stop)
    assert (loop.done, loop.failures) == (0, 1)


def test_system_exit_in_one_loop_ends_all_loops():
    """The worker does not go on with one of its loops missing."""
    stop = Event()

    def exits(_limit):
        raise SystemExit(3)

    with pytest.raises(SystemExit, match="3"):
        run_loops([WorkLoop("exits", exits), WorkLoop("idle", lambda _: 0, LONG)], stop)


class _Resting(Activity):
    """Quiet from the start, on a manual clock. Signals each rest."""

    def __init__(self) -> None:
        self.clock = ManualClock()
        super().__init__(self.clock)
        self.clock.advance(QUIET_SECONDS + 1)
        self.is_resting = Event()

    def rest(self, seconds: float) -> bool:
        self.is_resting.set()
        return super().rest(seconds)


def test_activity_ends_a_rest_and_the_loop_then_polls_at_its_normal_pace() -> None:
    """It rests again after another quiet period, and a stop ends that rest too."""
    stop, activity, steps = Event(), _Resting(), list[int]()
    loop = WorkLoop("rest", lambda limit: steps.append(limit) or 0, replace(SHORT, idle_seconds_max=3_600))
    loop.follow(activity)
    thread = Thread(target=loop.run, args=(stop,), daemon=True)
    thread.start()
    assert activity.is_resting.wait(30)
    assert len(steps) == 1
    assert loop.heartbeat.status().limit_seconds > REST_FACTOR * 3_600
    activity.is_resting.clear()
    activity.note()
    eventually(lambda: len(steps) > 5, what="polls")
    assert not activity.is_resting.is_set()
    activity.clock.advance(QUIET_SECONDS + 1)
    assert activity.is_resting.wait(30)
    stop.set()
    activity.note()
    thread.join(30)
    assert not thread.is_alive()


def test_a_resting_loop_finds_work_from_another_process_and_wakes_the_others() -> None:
    """Nothing notes that work item, so only the poll after a rest can find it."""
    stop, activity, counts = Event(), _Resting(), [0, 0, 1]

    def step(_limit: int) -> int:
        if len(counts) == 1:
            stop.set()
        return counts.pop(0)

    loop = WorkLoop("rest", step, SHORT)
    loop.follow(activity)
    loop.run(stop)
    assert (loop.done, activity.is_resting.is_set(), activity.is_quiet) == (1, True, False)


def test_a_loop_with_a_fixed_interval_never_rests() -> None:
    """Credit expires with time, whether or not requests arrive."""
    stop, activity, steps = Event(), _Resting(), list[int]()

    def step(limit: int) -> int:
        steps.append(limit)
        if len(steps) == 3:
            stop.set()
        return 0

    loop = WorkLoop("fixed", step, replace(SHORT, idle_seconds_max=SHORT.idle_seconds_min))
    loop.follow(activity)
    loop.run(stop)
    assert not activity.is_resting.is_set()
