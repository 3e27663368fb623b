"""SIGTERM during a backlog: no new handler starts, running ones are acknowledged, and abandoning one is reported."""

import json
import signal
import time
from contextlib import ExitStack, contextmanager

import pytest

from seapost.inbox.scheduling.workers import CLOSE_SECONDS
from seapost.runtime.cli.exit_codes import ExitCode
from tests.kit.eventually import eventually

pytestmark = pytest.mark.req("F16")

MODULE = """
import pathlib, time
from seapost import Inbox
from shop import OrderPlaced

inbox = Inbox("billing")

def call(event):
    pathlib.Path(f"{event.order}.started").touch(exist_ok=False)
    while not pathlib.Path("go").exists():
        time.sleep(0.01)
"""
KINDS = {
    "effect": "inbox.effect(OrderPlaced, concurrency=2)(call)",
    "consumer": "inbox.consumer(OrderPlaced)(lambda transaction, event: call(event))",
    "batch": "inbox.batch(OrderPlaced, size_max=1)(lambda transaction, events: call(*events))",
    "prepare": "inbox.consumer(OrderPlaced, prepare=call, prepare_concurrency=2)(lambda transaction, event, it: it)",
}
DEFERRED = "select 1 from seapost.outbox_delivery_attempt_finishes where normalized_error_code = 'deferred'"
OUTLIVED = "select 1 from seapost.outbox_delivery_attempt_starts where started_at < clock_timestamp() - interval '4 s'"


def started(shop):
    """How many events have reached the application."""
    return len(list(shop.folder.glob("*.started")))


def acknowledged(shop):
    """How many deliveries are done."""
    query = "select count(*) from seapost.outbox_deliveries where status = 'acknowledged'"
    return shop.connection.execute(query).fetchone()[0]


@contextmanager
def stopping(shop, host, kind, **env):
    """The process that runs the handlers, after SIGTERM, with two of six events started."""
    (shop.folder / "slow.py").write_text(MODULE + KINDS[kind])
    shop.append(*"abcdef")
    env["SEAPOST_CONSUMER_POOL_SIZE"] = "2"
    with ExitStack() as stack:
        if host == "dispatch":
            process = stack.enter_context(shop.start("dispatch", "--app", "slow:inbox", "--json", **env))
        else:
            process = stack.enter_context(shop.start("serve", "slow:inbox", "--port", "0", "--json", **env))
            stack.enter_context(shop.dispatch(process.logged("server.started")["address"]))
        eventually(lambda: started(shop) == 2)
        process.signal(signal.SIGTERM)
        process.logged("dispatcher.stopping" if host == "dispatch" else "server.stopping")
        assert process.logged("inbox.still_running")["event_type"] == "order.placed@1"
        yield process


@pytest.mark.scenario(cases=3)
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("host", ["dispatch", "serve"])
def test_running_work_is_acknowledged_and_no_more_starts(shop, host, kind):
    """The other four stay queued, without a failure."""
    with stopping(shop, host, kind) as process:
        (shop.folder / "go").touch()
        finished = process.finish()
        assert (finished.code, finished.document["drained"], started(shop)) == (ExitCode.DONE, True, 2)
        eventually(lambda: acknowledged(shop) == 2)
    if host == "dispatch":  # otherwise the dispatcher goes on, and finds no receiver
        assert shop.connection.execute("select max(failure_count) from seapost.outbox_deliveries").fetchone() == (0,)
        claim = "select attempt_number from seapost.delivery_claim_v5('billing', 9, 'next', '1 minute')"
        assert shop.connection.execute(claim).fetchall() == [(1,)] * 4


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize("kind", ["effect", "consumer"])
@pytest.mark.parametrize("host", ["dispatch", "serve"])
def test_abandoned_work_is_in_the_log_and_the_exit_code(shop, host, kind):
    """A second signal does not wait for the handlers."""
    with stopping(shop, host, kind) as process:
        process.signal(signal.SIGTERM)
        finished = process.finish()
        assert (finished.code, finished.document["drained"]) == (ExitCode.NOT_DRAINED, False)
        assert process.logged("inbox.work_abandoned")["events"] == 2
        named = [json.loads(line) for line in process.stderr if '"inbox.handler_abandoned"' in line]
        assert [one["event_type"] for one in named] == ["order.placed@1"] * 2
        assert len({one["event_id"] for one in named}) == 2
    assert acknowledged(shop) == 0


@pytest.mark.scenario
@pytest.mark.parametrize("host", ["dispatch", "serve"])
def test_an_effect_that_outlived_its_request_is_waited_for(shop, host):
    """It gets its receipt, so the next process does not repeat it."""
    (shop.folder / "seapost.toml").write_text("[destinations.billing]\ntimeout_seconds = 4\n")
    with stopping(shop, host, "effect") as process:
        # A worker claims only what its own inbox can start, so nothing is deferred there.
        eventually(lambda: shop.connection.execute(DEFERRED if host == "serve" else OUTLIVED).fetchone())
        time.sleep(2 * CLOSE_SECONDS)  # an inbox that closed at once would have given up by now
        if host == "dispatch":  # so their tenant's slots stay held
            assert shop.connection.execute("select count(*) from seapost.delivery_lease").fetchone() == (2,)
        (shop.folder / "go").touch()
        assert process.finish().code == ExitCode.DONE
    assert shop.invoices.execute("select count(*) from seapost.inbox_receipts").fetchone() == (2,)


def test_a_receiver_answers_its_requests_when_the_grace_period_ends(shop):
    """A broken connection would look like a crash to the dispatcher, which instead records that a stop cut it off."""
    with stopping(shop, "serve", "effect", SEAPOST_RECEIVER_DRAIN_SECONDS="0.2") as process:
        assert process.finish().code == ExitCode.NOT_DRAINED
        assert [line for line in process.stderr if "Traceback" in line] == []
        ends = "select error_code from seapost.delivery_attempt_finish where failure like '% may_have_applied'"
        assert eventually(lambda: set(shop.connection.execute(ends))) == {("worker_stopped",)}
