"""What a stop has cut off keeps its place twice, and `status` names it at the fifth time."""

import json
from datetime import timedelta

import pytest

from tests.kit.builders import BILLING, PLACED
from tests.kit.commands import seapost
from tests.kit.ordering import name_of, revisions, set_ordered
from tests.kit.tenants import append_of, limit

pytestmark = pytest.mark.req("DLV-23", "F16")
SECOND = timedelta(seconds=1)
RETRY = """select seapost.delivery_retry_v3(%s, array[%s], array[%s::bigint], array[%s], array[%s::interval], array[%s],
    '{null}', '{f}', array[%s], null, null, array[%s])"""
ENDS = {
    "stop": ("0", "worker_stopped", False, "none may_have_applied"),
    "consumer's stop": ("0", "worker_stopped", False, "consumer may_have_applied"),
    "untried": ("0", "worker_stopped", False, "none"),
    "failure": ("0", "dependency_unavailable", False, "event"),
    "refused": ("1 s", "dependency_unavailable", False, "network"),
    "refused again": ("1 s", "dependency_unavailable", True, "network"),
    "crash": ("1 s", "dependency_unavailable", True, "network may_have_applied"),
}


def end(kernel, claim, how):
    """Finish the attempt as a dispatcher would."""
    fence = claim.fence
    assert kernel.rows(RETRY, BILLING, fence.event_id, fence.attempt_id, fence.token, *ENDS[how]) == []


@pytest.mark.parametrize("kind", ["plain", "ordered", "tenant limit"])
@pytest.mark.parametrize(
    ("ends", "kept"),
    [
        (("stop", "consumer's stop", "stop", "stop"), (True, True, False, False)),
        (("failure", "failure", "untried", "stop"), (False, False, True, True)),
    ],
)
def test_a_stop_keeps_the_place_twice(kernel, clock, kind, ends, kept):
    """Other attempts use up neither time. Before each end, a younger event arrives."""
    if kind == "ordered":
        set_ordered(kernel)
    limit(kernel, 2 if kind == "tenant limit" else 0)
    kernel.append(*revisions("a1"))
    claim, found = kernel.claim_one(), []
    for key, how in zip("bcde", ends, strict=True):
        clock.advance(1)
        kernel.append(*revisions(f"{key}1"))
        kernel.claim(suspects=True)  # an ordered key gets its place from the first claim that sees it
        clock.advance(1)
        end(kernel, claim, how)
        both = [*kernel.claim(limit=1), *kernel.claim(limit=1)]
        found.append(name_of(both[0]) == "a1")
        claim, younger = sorted(both, key=name_of)
        kernel.acknowledge(younger)
    assert tuple(found) == kept


@pytest.mark.parametrize(
    ("ends", "lost_count"),
    [
        (("refused",), 0),
        (("stop",), 0),
        (("stop", "refused"), 1),
        (("consumer's stop", "refused", "refused again", "refused again"), 1),
        (("stop", "refused", "crash"), 2),
        (("stop", "refused", "failure"), 0),
        (("crash", "stop", "stop"), 1),
        (("crash", "stop", "stop", "stop"), 0),
        (("stop", "stop", "stop", "refused"), 0),
    ],
    ids=str,
)
def test_while_its_consumer_is_away_it_waits_among_the_suspects(kernel, clock, ends, lost_count):
    """They get every second place. The third stop ends that too, so that endless jobs cannot starve the backlog."""
    kernel.append_new()
    for how in ends:
        end(kernel, kernel.claim_one(), how)
        clock.advance(1)
    assert kernel.claim_one().lost_count == lost_count


def test_suspects_and_the_backlog_take_turns_at_a_tenants_slots(kernel, clock):
    """Ordinary claims come first here, so only the reserved slot gives a suspect its turn."""
    limit(kernel, 4)
    append_of(kernel, "loud", 20)
    kernel.claim(lease=SECOND)
    clock.advance(1)
    kernel.recover()
    running, order = [*kernel.claim(suspects=True, limit=8), *kernel.claim()], []
    assert [claim.lost_count for claim in running] == [1, 0, 0, 0]
    for _ in range(6):
        kernel.acknowledge(running.pop(0))
        running.append(kernel.claim_one())
        order.append(running[-1].lost_count)
    assert order == [1, 0, 1, 0, 1, 0]


def test_status_names_a_job_that_five_stops_have_cut_off(lean_kernel, database, tmp_path):
    """Releases before its start do not count."""
    kernel = lean_kernel
    [event_id] = kernel.append_new()

    def diagnosis():
        kernel.rows("select seapost.dispatcher_report_v1(%s, 'w', 'h', 1, 4, 'running', 0, 0, '{}', null)", BILLING)
        found = json.loads(seapost("status", "--json", "--dsn", database.dsn, folder=tmp_path).stdout)
        return next(one["diagnosis"] for one in found["destinations"] if one["destination"] == BILLING)

    for how in ("stop", "untried", "consumer's stop", "stop", "untried", "stop"):
        end(kernel, kernel.claim_one(), how)
    claim = kernel.claim_one()
    assert diagnosis()["code"] == "delivering"
    end(kernel, claim, "consumer's stop")
    claim, found = kernel.claim_one(), diagnosis()
    assert (found["code"], found["severity"]) == ("cut_off", "warning")
    assert f"{PLACED} {event_id} 5 times" in found["message"]
    assert "`dispatcher.drain_seconds`" in found["advice"]
    kernel.acknowledge(claim)
    assert diagnosis()["code"] != "cut_off"
