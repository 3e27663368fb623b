"""The consumer's state machine beside a model of a subscription, on a simulated clock."""

import json
from types import SimpleNamespace

import pytest

from orbit.sdk import Proof, consuming, throttle
from orbit.sdk.waiting import Backoff

pytestmark = pytest.mark.req("orbit:SDK-20")
HOUR = 3600
PROOF = Proof("dlv_1", 1, "x" * 43)


def simulate(monkeypatch, arrivals, fails, *, capacity=8, duration=0, seconds=2 * HOUR):
    """Event n arrives at `arrivals[n]`, and a call fails after `duration` if `fails(n, start)`.

    The subscription has the documented defaults. Returns when each event was acknowledged, and the exhausted ones.
    """
    now = 0
    monkeypatch.setattr(throttle, "monotonic", lambda: now)
    monkeypatch.setattr(consuming, "time", SimpleNamespace(monotonic=lambda: now, time=lambda: now))
    core = consuming.Consumption("sub_1", capacity=capacity, wait=20, on_error=None, backoff=Backoff())
    core._confirmed()
    attempts, ready_at, running, acked, pull = dict.fromkeys(range(len(arrivals)), 0), list(arrivals), {}, {}, None
    while now < seconds and len(acked) < len(arrivals):
        for number, (event, start) in list(running.items()):
            if not fails(number, start):
                core.finished(event)
                acked[number] = now
            elif now >= start + duration:
                core.failed(event)
                ready_at[number] = now + min(2 ** (attempts[number] - 1), 30)
            else:
                continue
            del running[number]
        if pull is None and (text := core.pull()) and (frame := json.loads(text))["type"] == "pull":
            pull = frame | {"until": now + frame["wait_ms"] / 1000}
        if pull is not None:
            window = [number for number, at in enumerate(arrivals) if at <= now and number not in acked][:100]
            ready = [one for one in window if one not in running and ready_at[one] <= now and attempts[one] < 20]
            for number in (sent := ready[: pull["max"]]):
                attempts[number] += 1
                event = SimpleNamespace(event_id=str(number), attempts=attempts[number], proof=PROOF)
                running[number] = core._delivered(event), now
            if sent or now >= pull["until"]:
                done = {"type": "pull_done", "request_id": pull["request_id"], "reason": "EMPTY", "max_pending": 100}
                core.received(json.dumps(done | {"delivered": len(sent), "pending_count": len(window)}))
                pull = None
                now += 0.01
                continue
        now += 1
    return acked, [number for number, used in attempts.items() if used == 20 and number not in acked]


@pytest.mark.parametrize(
    "arrivals", [[0] * 115, range(0, 1150, 10), range(0, 2700, 120), [0] * 3, [0, 0], [0]], ids=len
)
@pytest.mark.parametrize(("capacity", "duration"), [(1, 0), (8, 0), (32, 0), (8, 10)])
@pytest.mark.parametrize("outage", [20, 8 * 60, 20 * 60])
def test_every_result_arrives_after_an_outage(monkeypatch, arrivals, capacity, duration, outage):
    """At most one interval after it."""
    acked, _ = simulate(monkeypatch, arrivals, lambda _, at: at < outage, capacity=capacity, duration=duration)
    assert len(acked) == len(arrivals)
    assert max(acked.values()) <= max(outage + min(outage, 300), arrivals[-1]) + 45


def test_a_night_exhausts_about_one_result_an_hour(monkeypatch):
    """The others arrive."""
    acked, exhausted = simulate(monkeypatch, [0] * 115, lambda _, at: at < 8 * HOUR, seconds=8 * HOUR + 400)
    assert (len(exhausted), len(acked)) == (5, 110)


@pytest.mark.parametrize("bad", [1, 2, 3, 40])
@pytest.mark.parametrize("capacity", [1, 8])
def test_bad_events_delay_a_good_one_by_one_interval_at_most(monkeypatch, bad, capacity):
    """One that arrives with them does not wait for an interval."""
    arrivals = [0] * bad + [0, 400, 1500]
    acked, _ = simulate(monkeypatch, arrivals, lambda one, _: one < bad, capacity=capacity, seconds=1900)
    assert [acked[one] - arrivals[one] <= 305 for one in range(bad, bad + 3)] == [True] * 3
    assert bad > 2 or acked[bad] <= 2


@pytest.mark.parametrize(("gap", "delay", "minutes"), [(10, 1, 8), (120, 5, 8), (HOUR, 1, 55)])
def test_a_bad_event_is_exhausted_and_hardly_delays_a_busy_subscription(monkeypatch, gap, delay, minutes):
    """A good event arrives every `gap` seconds."""
    arrivals = [0, *range(0, 60 * minutes - 10, gap)]
    acked, exhausted = simulate(monkeypatch, arrivals, lambda one, _: one == 0, seconds=60 * minutes)
    assert (exhausted, len(acked)) == ([0], len(arrivals) - 1)
    assert max(at - arrivals[one] for one, at in acked.items()) <= delay


def test_a_throttled_consumer_still_hears_from_the_server(monkeypatch):
    """A health check on `last_frame_at` must not restart it."""
    now = 0
    monkeypatch.setattr(throttle, "monotonic", lambda: 0)
    monkeypatch.setattr(consuming, "time", SimpleNamespace(monotonic=lambda: now))
    core = consuming.Consumption("sub_1", capacity=8, wait=20, on_error=None, backoff=Backoff())
    core._confirmed()
    for name in "abc":
        core.failed(core._delivered(SimpleNamespace(event_id=name, attempts=1, proof=PROOF)))
    sent = {}
    for now in range(50):
        for text in core.requests():
            sent[now] = json.loads(text)["type"]
    assert sent == {20: "ping", 40: "ping"}
