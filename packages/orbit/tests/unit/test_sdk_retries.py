"""When the SDK retries, how long it waits, and which error it raises."""

import json
import random
import socket
from types import SimpleNamespace

import httpx2
import pytest

from orbit import sdk
from orbit.sdk import consuming, tasks
from orbit.sdk.answers import RawAnswer, error_in
from orbit.sdk.requests import exchange
from orbit.sdk.waiting import Backoff

CLAIM = SimpleNamespace(attempt_id="att_1", lease_secret="x" * 43, _progress=None)


def tries(call, status):
    """How often a call is sent while every response has this status."""
    steps, sent = exchange(call, 5, Backoff()), 0
    while True:
        assert next(steps) is call
        sent += 1
        try:
            assert steps.send(httpx2.Response(status, headers={"Retry-After": "40"})) >= 40
        except sdk.OrbitApiError:
            return sent


@pytest.mark.req("orbit:SDK-04", "orbit:SDK-19")
@pytest.mark.parametrize(
    ("status", "repeatable", "claim"), [(404, 6, 6), (502, 6, 1), (503, 6, 6), (504, 6, 1), (500, 1, 1)]
)
def test_gateway_errors_repeat_only_repeatable_calls(status, repeatable, claim):
    """After 502 or 504 a claim may have leased tasks."""
    calls = [tasks.submit("q", 1), tasks.heartbeat(CLAIM), tasks.confirm(CLAIM, outcome="failed")]
    assert [tries(call, status) for call in calls] == [repeatable] * 3
    assert tries(tasks.claim_tasks("q", "w", 1), status) == claim


@pytest.mark.req("orbit:SDK-04")
@pytest.mark.parametrize("kind", [sdk.TaskClient, sdk.AsyncTaskClient, sdk.ManagementClient, sdk.AsyncManagementClient])
@pytest.mark.parametrize("draw", [min, max])
async def test_the_default_retries_outlast_a_restart(monkeypatch, kind, draw):
    """With the shortest and with the longest delays that chance can choose."""
    monkeypatch.setattr(random, "uniform", draw)
    waits = []

    async def pause(seconds):
        waits.append(seconds)

    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        client = kind(f"http://127.0.0.1:{closed.getsockname()[1]}", "token")
        if hasattr(client, "aclose"):
            client._pause = pause
            async with client:
                with pytest.raises(sdk.Unreachable):
                    await client.send(tasks.submit("q", 1))
        else:
            client._pause = waits.append
            with client, pytest.raises(sdk.Unreachable):
                client.send(tasks.submit("q", 1))
    assert (len(waits), sum(waits)) == (5, 7.75 if draw is min else 15.5)


@pytest.mark.req("orbit:SDK-19")
def test_orbits_own_404_is_not_repeated():
    """Even if a proxy has removed its headers."""
    steps = exchange(tasks.heartbeat(CLAIM), 5, Backoff())
    next(steps)
    with pytest.raises(sdk.NotFound, match="ATTEMPT_NOT_FOUND"):
        steps.send(httpx2.Response(404, json={"code": "ATTEMPT_NOT_FOUND", "detail": "why"}))


@pytest.mark.req("orbit:SDK-05")
def test_each_status_has_its_error_class():
    """For Orbit's problem documents and for a proxy's own pages, which are never quoted."""
    classes = {400: sdk.ValidationFailed, 401: sdk.Unauthenticated, 403: sdk.Forbidden, 404: sdk.NotFound}
    classes |= {409: sdk.Conflict, 410: sdk.HistoryExpired, 422: sdk.ValidationFailed, 502: sdk.OrbitApiError}
    problem = json.dumps({"code": "CODE", "detail": "why", "request_id": "req_1", "current_revision": 3}).encode()
    for status, kind in classes.items():
        own, foreign = error_in(status, {}, problem), error_in(status, {}, b"<html>\xff")
        assert type(own) is type(foreign) is kind
        assert (own.status, own.code, own.detail, own.request_id) == (status, "CODE", "why", "req_1")
        assert (own.extensions, foreign.code) == ({"current_revision": 3}, f"HTTP_{status}")
        assert "html" not in str(foreign)


@pytest.mark.req("orbit:SDK-14")
def test_every_wait_is_spread_over_its_whole_range():
    """Also the first wait and those at the cap. A quarter stays empty by chance once in 10**60 runs."""
    clients = [Backoff() for _ in range(500)]
    for bound in (0.5, 1, 2, 4, 8, 16, 30, 30):
        assert {int(client.after_failure() / bound * 4) for client in clients} == {0, 1, 2, 3}


@pytest.mark.req("orbit:SDK-14")
def test_the_backoff_resets_after_sixty_seconds_of_connection(monkeypatch):
    """A connection that ends sooner counts as one more failure."""
    now, waits = [0], []
    monkeypatch.setattr(consuming, "time", SimpleNamespace(monotonic=lambda: now[0]))
    core = consuming.Consumption("sub_1", capacity=1, wait=1, on_error=None, backoff=Backoff(draw=lambda: 1))
    for seconds in (1, 59, 59, 60, 1):
        core._confirmed()
        now[0] += seconds
        waits.append(core.lost(sdk.ConnectionClosed(1001)))
    assert waits == [0.5, 1, 2, 0.5, 1]


@pytest.mark.req("orbit:SDK-01")
def test_the_length_of_a_lease_does_not_depend_on_the_local_clock():
    """It is measured from the response's Date header."""
    body, read = '{"lease_expires_at":"2001-01-01T00:00:45.000000Z"}', tasks.renew(CLAIM).read
    assert read(RawAnswer(body, {"Date": "Mon, 01 Jan 2001 00:00:00 GMT"})) == 45
    assert read(RawAnswer(body, {})) == 0


@pytest.mark.req("orbit:SDK-01")
@pytest.mark.parametrize("name", ["concurrency", "poll_seconds", "grace_seconds", "tasks_max", "ca"])
def test_a_runner_names_an_invalid_argument(name):
    """Before it connects."""
    with pytest.raises(ValueError, match=f"^{name} must"):
        sdk.TaskRunner("https://localhost", "token", **{name: -1})
