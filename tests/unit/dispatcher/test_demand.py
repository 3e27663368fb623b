"""A type's window follows what its consumer starts in about a second."""

from dataclasses import replace
from uuid import uuid4

import pytest

from seapost.dispatcher.batch import ClaimedBatch
from seapost.dispatcher.demand import Demand
from seapost.dispatcher.settings import DestinationSettings
from seapost.model.delivery import Fence
from seapost.model.outcome import Acknowledged, ErrorCode, Retryable
from seapost.tasks.queue import Queue, parts_of
from seapost.transport.deadline import BUSY
from seapost.transport.occupancy import Occupancy
from tests.kit import contracts
from tests.kit.monotonic import ManualClock

pytestmark = pytest.mark.req("CLM-01")

CLAIM = contracts.claim()
DONE = Acknowledged(b"", b"")
DEFERRED = Retryable(ErrorCode.DEFERRED)
SILENT = Retryable(ErrorCode.TIMEOUT, answered=False)


class Backlog:
    """An endless backlog of one type, at the shipped settings."""

    def __init__(self, batch_size=None, *, reports=True, occupancy=None, policies=None):
        self.clock, self.woken = ManualClock(), []
        sizes = {CLAIM.member.event_type: batch_size} if batch_size else {}
        self.occupancy, key = occupancy, (CLAIM.member.event_type, CLAIM.member.schema_version)
        known = {key: lambda: self.occupancy} if occupancy else {}
        settings = DestinationSettings(name="billing").resolved(policies=policies)
        self.demand = Demand(settings, sizes, known, self.clock, lambda: self.woken.append(1), reports=reports)

    @property
    def free(self):
        """What the next claim may take."""
        quota = self.demand.quota()
        return quota.members.get(CLAIM.member.member_id, quota.others)

    def claim(self, most=500, *, suspects=False, lane=0, seconds=0):
        """Claim all that is allowed."""
        fences = [Fence(uuid4(), 1, CLAIM.fence.token) for _ in range(min(most, self.free))]
        claims = [replace(CLAIM, fence=one, lane=lane) for one in fences]
        batch = ClaimedBatch(claims, self.clock(), 60, 20, suspects)
        self.clock.advance(seconds)
        self.demand.claimed(batch)
        return batch

    def start(self, batch, claims, after):
        """Report these claims as started."""
        self.clock.advance(after)
        self.demand.reported(batch, [one.fence.event_id for one in claims])

    def end(self, batch, claims, outcome, after=0):
        """Give these claims an outcome."""
        self.clock.advance(after)
        self.demand.ended(batch, [(one, outcome) for one in claims])


def test_quick_calls_reach_full_batches_and_an_idle_type_starts_afresh():
    """The next burst may be a slow one."""
    backlog, sizes = Backlog(), []
    for _ in range(8):
        batch = backlog.claim()
        sizes.append(len(batch.claims))
        backlog.end(batch, batch.claims, DONE, 0.05)
    assert sizes == [8, 16, 32, 64, 128, 256, 500, 500]
    backlog.clock.advance(61)
    assert backlog.free == 8


def test_lone_events_do_not_grow_the_window():
    """They show no capacity for more."""
    backlog = Backlog()
    for _ in range(50):
        batch = backlog.claim(1)
        backlog.end(batch, batch.claims, DONE, 0.01)
    assert backlog.free == 8


def test_a_full_function_gets_one_event_for_each_that_ends():
    """And a probe after ten seconds, since a place may become free for another reason."""
    backlog = Backlog()
    batch = backlog.claim()
    backlog.start(batch, batch.claims[:2], 0.2)
    backlog.end(batch, batch.claims[2:], BUSY, 1.5)
    assert (backlog.free, backlog.woken) == (0, [])
    backlog.end(batch, batch.claims[:1], DONE, 3)
    assert (backlog.free, backlog.woken) == (1, [1])
    batch = backlog.claim()
    backlog.end(batch, batch.claims, BUSY, 1.5)
    backlog.clock.advance(9)
    assert backlog.free == 0
    backlog.clock.advance(1.1)
    assert backlog.free == 1


@pytest.mark.parametrize("rate", [2, 20, 200])
def test_a_consumer_that_reports_is_given_a_second_of_work(rate):
    """It starts events at a fixed rate."""
    backlog = Backlog()
    for _ in range(12):
        batch = backlog.claim()
        backlog.start(batch, batch.claims[:1], 0)
        backlog.start(batch, batch.claims[1:], len(batch.claims) / rate)
        backlog.end(batch, batch.claims, DONE)
    assert rate / 2 <= backlog.free <= max(8, 1.3 * rate)


@pytest.mark.parametrize("rate", [0.1, 1, 10])
def test_a_consumer_without_reports_is_given_what_fits_its_deadline(rate):
    """Its calls stay large, because each may have a fixed cost."""
    backlog, capacity = Backlog(reports=False), round(27 * rate)
    for call in range(20):
        batch = backlog.claim()
        assert call < 6 or capacity / 2 <= len(batch.claims) <= capacity
        done = batch.claims[:capacity]
        backlog.end(batch, done, DONE, len(done) / rate)
        backlog.end(batch, batch.claims[capacity:], DEFERRED)


def test_reports_that_a_proxy_has_buffered_show_no_wait():
    """They arrive together, at the end of the call."""
    backlog = Backlog()
    batch = backlog.claim()
    backlog.start(batch, batch.claims[:4], 5)
    backlog.start(batch, batch.claims[4:], 0)
    backlog.end(batch, batch.claims, DONE)
    assert backlog.free == 16


def test_a_slow_batch_handler_keeps_full_batches():
    """Also after a batch has found no place."""
    backlog = Backlog(100)
    batch = backlog.claim()
    backlog.end(batch, batch.claims, BUSY, 1.5)
    backlog.clock.advance(1)
    assert (len(batch.claims), backlog.free) == (100, 100)


@pytest.mark.req("F20")
@pytest.mark.parametrize(("suspects", "expected"), [(False, 2), (True, 8)])
def test_silence_shrinks_the_window_unless_a_suspect_may_be_its_cause(suspects, expected):
    """A poison event's call fails every time."""
    backlog = Backlog()
    batch = backlog.claim(suspects=suspects)
    backlog.end(batch, batch.claims, SILENT, 30)
    assert backlog.free == expected


def test_lost_leases_free_their_places():
    """They get no outcome."""
    backlog = Backlog()
    backlog.demand.forget(backlog.claim())
    assert backlog.free >= 8


@pytest.mark.parametrize("places", [1, 200])
def test_a_known_limit_is_claimed_at_once_and_never_probed(places):
    """So a busy worker leaves a new job to an idle one."""
    backlog = Backlog(occupancy=Occupancy(places, 0, None))
    batch = backlog.claim()
    assert len(batch.claims) == places
    backlog.occupancy = Occupancy(places, places, None)
    backlog.start(batch, batch.claims, 0.2)
    backlog.clock.advance(30)
    assert backlog.free == 0


def test_a_limit_that_has_grown_is_used_at_once():
    """Even if the window has shrunk before."""
    backlog = Backlog(occupancy=Occupancy(8, 0, 60))
    batch = backlog.claim()
    backlog.start(batch, batch.claims[:4], 0.2)
    backlog.end(batch, batch.claims[4:], BUSY, 1.5)
    assert backlog.free == 0
    backlog.occupancy = Occupancy(16, 3, 60)
    backlog.end(batch, batch.claims[:1], DONE, 1)
    assert backlog.free == 13


@pytest.mark.parametrize(("seconds", "expected"), [(0.5, 8), (2, 0)])
def test_only_short_calls_get_a_second_of_work_in_advance(seconds, expected):
    """Their places would otherwise be idle during each claim."""
    backlog = Backlog(occupancy=Occupancy(4, 0, seconds))
    batch = backlog.claim()
    backlog.occupancy = Occupancy(4, 4, seconds)
    backlog.start(batch, batch.claims, 0.2)
    assert backlog.free == expected


@pytest.mark.parametrize(("seconds", "expected"), [(0.001, [16, 120, 500]), (60, [16, 32, 64]), (None, [16, 32, 64])])
def test_quick_answers_widen_a_known_window(seconds, expected):
    """Also those of a slow function, which is not called for an event that has a receipt."""
    backlog = Backlog(occupancy=Occupancy(16, 0, seconds))
    for size in expected:
        batch = backlog.claim()
        assert len(batch.claims) == size
        backlog.end(batch, batch.claims, DONE, 0.05)


def test_the_end_of_another_type_s_slow_event_ends_a_pause():
    """The two may share connections."""
    backlog = Backlog()
    report = ClaimedBatch([replace(CLAIM, member=replace(CLAIM.member, member_id=99))], backlog.clock(), 60, 20)
    backlog.demand.claimed(report)
    batch = backlog.claim()
    backlog.start(batch, batch.claims[:1], 0.2)
    backlog.end(batch, batch.claims[1:], BUSY, 1.5)
    assert backlog.free == 0
    backlog.end(report, report.claims, DONE, 1)
    assert (backlog.free, backlog.woken) == (1, [1])


def test_a_late_start_keeps_the_places_that_are_in_use():
    """All eight are replaced when they end."""
    backlog = Backlog()
    batch = backlog.claim()
    backlog.start(batch, batch.claims[:7], 0.2)
    backlog.start(batch, batch.claims[7:], 1.2)
    backlog.end(batch, batch.claims, DONE, 20)
    assert backlog.free == 8


def test_a_refusal_leaves_a_large_window_only_its_running_events():
    """A type that was quick has become slow."""
    backlog = Backlog()
    for _ in range(4):
        batch = backlog.claim()
        backlog.end(batch, batch.claims, DONE, 0.05)
    batch = backlog.claim()
    backlog.start(batch, batch.claims[:2], 0.2)
    backlog.end(batch, batch.claims[2:], BUSY, 1.5)
    assert backlog.free == 0


@pytest.mark.parametrize(("seconds", "free"), [(0.4, 408), (0.6, 204), (0.95, 204)])
def test_a_claim_doubles_only_if_twice_as_many_would_end_within_a_second(seconds, free):
    """Four places run 200 calls of 20 ms a second. No call has lasted until its first report of progress."""
    backlog = Backlog(occupancy=Occupancy(4, 0, 0.02))
    for took in (0.02, 0.16, seconds):
        batch = backlog.claim()
        backlog.end(batch, batch.claims, DONE, took)
    assert (len(batch.claims), backlog.free) == (204, free)


@pytest.mark.req("CLM-02")
@pytest.mark.parametrize(
    ("is_declared", "lane", "call_seconds", "claim_seconds", "sizes"),
    [
        pytest.param(False, 0, 2**-10, 0, range(500, 501), id="no priorities"),
        pytest.param(True, 0, 2**-10, 0, range(286, 287), id="declared"),
        pytest.param(False, 346, 2**-10, 0, range(286, 287), id="seen"),
        pytest.param(True, 0, 2**-3, 0, range(16, 17), id="slow calls"),
        pytest.param(True, 0, 2**-9, 2**-5, range(255, 257), id="distant database"),
    ],
)
def test_a_queue_with_priorities_claims_70_ms_of_work(is_declared, lane, call_seconds, claim_seconds, sizes):
    """An urgent task is claimed when the next batch ends. One call with a priority is remembered."""
    queue = Queue()
    queue.task(name="job", priority=10 if is_declared else 0)(lambda: None)
    backlog = Backlog(occupancy=Occupancy(4, 0, call_seconds), policies=parts_of(queue)[1].policies)
    for number in range(6):
        batch = backlog.claim(lane=0 if number else lane, seconds=claim_seconds)
        backlog.end(batch, batch.claims, DONE, after=0.01)
    assert len(batch.claims) in sizes


@pytest.mark.req("CLM-02")
def test_a_few_slow_calls_do_not_cut_the_claims_of_a_queue_with_priorities():
    """Short claims would load the loop, and so make the next calls slow too. Lasting slowness does cut them."""
    backlog, sizes = Backlog(occupancy=Occupancy(4, 0, 0.001)), []
    for seconds in [0.001] * 5 + [0.01] * 40:
        backlog.occupancy = Occupancy(4, 0, seconds)
        sizes.append(len((batch := backlog.claim(lane=346)).claims))
        backlog.end(batch, batch.claims, DONE, after=0.01)
    assert sizes[5] > 0.8 * sizes[4] > 200
    assert sizes[-1] < 32
