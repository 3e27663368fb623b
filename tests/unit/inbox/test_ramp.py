"""The default concurrency of a function, against simulated services on a simulated clock."""

import heapq
import random
from types import SimpleNamespace

import pytest

from seapost.inbox.scheduling.ramp import Ramp

pytestmark = pytest.mark.req("DLV-24")
CEILING = 1_000


def drain(events, finish_at):
    """Run a backlog. `finish_at(number, now)` is when the call that starts now returns."""
    ramp, now, running, starts, crowds, seconds = Ramp(CEILING), 0.0, [], [], [], []
    while len(starts) < events or running:
        while len(starts) < events and len(running) < ramp.limit:
            sample = ramp.started(len(running) + 1, now)
            heapq.heappush(running, (finish_at(len(starts), now), len(starts), sample))
            starts.append(now)
            crowds.append(len(running))
        now, number, sample = heapq.heappop(running)
        seconds.append(now - starts[number])
        ramp.succeeded(sample, seconds[-1], crowds[number], now)
    return SimpleNamespace(starts=starts, crowds=crowds, seconds=seconds, total=now)


def queueing(servers, seconds):
    """A service that works on so many calls at a time, first come first served."""
    free = [0.0] * servers

    def finish_at(_number, now):
        heapq.heappush(free, end := max(heapq.heappop(free), now) + seconds)
        return end

    return finish_at


@pytest.mark.parametrize(
    ("servers", "seconds", "most"),
    [(1, 0.1, 32), (1, 0.2, 16), (15, 2.0, 32), (15, 20.0, 32), (10, 0.5, 70), (4, 1.0, 16)],
)
def test_a_service_that_queues_is_not_flooded_and_seldom_idle(servers, seconds, most):
    """Such as a mail relay, or SQLAlchemy's pool."""
    run = drain(2_000, queueing(servers, seconds))
    assert max(run.crowds) <= most
    assert run.seconds[-1] <= max(2.5, 4 * seconds, 17 * seconds / servers)
    assert run.total <= 1.07 * 2_000 * seconds / servers


@pytest.mark.parametrize("seconds", [0.01, 0.2, 4.0, 3_600.0])
def test_a_service_that_scales_gets_the_ceiling_by_rounds(seconds):
    """And keeps it. However long the first eight take, no other call starts before one has ended."""
    run = drain(20_000, lambda _number, now: now + seconds)
    assert run.starts[8] == seconds
    assert run.starts[run.crowds.index(CEILING)] <= 14 * seconds
    assert set(run.crowds[5_000:]) == {CEILING}


@pytest.mark.parametrize(
    "draw",
    [
        lambda rng: 15 * rng.lognormvariate(0, 0.8),
        lambda rng: 3 * rng.lognormvariate(0, 1.5),
        lambda rng: rng.choice([0.05, 20]),
        lambda rng: rng.uniform(1, 30),
    ],
)
def test_calls_of_very_different_lengths_are_not_taken_for_a_queue(draw):
    """As those to a language model."""
    rng = random.Random(1)
    runs = [drain(10_000, lambda _number, now: now + draw(rng)) for _ in range(5)]
    assert sum(sum(run.crowds[5_000:]) for run in runs) / 25_000 >= 0.9 * CEILING


def test_a_service_that_has_become_slower_by_itself_gets_the_ceiling_again():
    """Fewer calls make it no quicker."""
    run = drain(30_000, lambda number, now: now + (0.2 if number < 10_000 else 10.0))
    assert run.crowds[-1] == CEILING


def test_a_service_that_begins_to_queue_gets_fewer_calls():
    """It has lost most of its capacity."""
    limited = queueing(10, 0.2)
    run = drain(20_000, lambda number, now: now + 0.2 if number < 10_000 else limited(number, now))
    assert max(run.crowds[-5_000:]) <= 130


def test_a_service_that_refuses_an_eleventh_call_is_seldom_offered_one():
    """Its refusals come at once."""
    ramp, now, running, refusals = Ramp(CEILING), 0.0, [], 0
    for _ in range(400):
        while len(running) < ramp.limit:
            start = ramp.started(len(running) + 1, now)
            if len(running) < 10:
                running.append((now + 0.5, start))
            else:
                ramp.failed(start)
                refusals += 1
        now, start = running.pop(0)
        ramp.succeeded(start, 0.5, len(running) + 1, now)
    assert 0 < refusals <= 40


@pytest.mark.parametrize("joins_at", [0.0, 27.0])
@pytest.mark.parametrize("stall_seconds", [0.0, 3.0, 30.0])
def test_two_processes_share_a_relay_within_their_clients_timeout(joins_at, stall_seconds):
    """The relay takes 2.5 mails a second, also those whose client has left after 10 s. After a stall, it recovers."""
    ramps, running, timeouts, relay = [Ramp(256), Ramp(256)], [[], []], [], queueing(2, 0.8)
    for now in (tick / 10 for tick in range(7_000)):
        if now == 60 and stall_seconds:
            for _ in range(int(stall_seconds * 2.5)):
                relay(0, now)
        for ramp, calls, joined in zip(ramps, running, (0.0, joins_at), strict=True):
            while calls and calls[0][0] <= now:
                _, began, start, crowd, has_failed = heapq.heappop(calls)
                if has_failed:
                    ramp.failed(start)
                else:
                    ramp.succeeded(start, now - began, crowd, now)
                timeouts += [now] * has_failed
            while now >= joined and len(calls) < ramp.limit:
                end, crowd = relay(0, now), len(calls) + 1
                heapq.heappush(calls, (min(end, now + 10), now, ramp.started(crowd, now), crowd, end > now + 10))
    assert not [at for at in timeouts if stall_seconds == 0 or at > 400]


def test_the_limit_of_an_earlier_backlog_is_forgotten():
    """The next one starts with a few calls again."""
    ramp = Ramp(CEILING)
    for limit in (8, 16, 32):
        for start in [ramp.started(running + 1, 0.0) for running in range(limit)]:
            ramp.succeeded(start, 0.1, limit, 0.0)
    ramp.started(1, 30.0)
    assert ramp.limit == 64
    ramp.started(1, 61.0)
    assert ramp.limit == 8
