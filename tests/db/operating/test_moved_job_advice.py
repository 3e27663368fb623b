"""After a job has moved or was rolled back, `migrate` and `status` advise the step that fits."""

import re
from datetime import timedelta

import pytest

from seapost import runtime
from tests.db.operating.test_route_differences import shop
from tests.db.operating.test_route_gaps import append, apply, run
from tests.kit.clock import Clock

HOUR = timedelta(hours=1)
HEARTBEAT = "select seapost.dispatcher_report_v1('stock', 'one', 'host', 1, 1, 'running', 0, 0, '{}', null)"
NO_HANDLER = {"code": "dependency_unavailable", "reference": "no_handler"}


async def diagnosis(database):
    """That of the inbox `stock`."""
    return (await runtime.Operator(database.dsn).status()).diagnoses["stock"]


@pytest.mark.scenario(cases=2)
@pytest.mark.req("SET-40")
@pytest.mark.parametrize(
    ("goes_to", "others_go_to", "has_worker", "advice"),
    [
        ("depot", "stock", True, "Follow the note"),
        ("depot", "depot", True, "Follow the note"),
        ("depot", "depot", False, "Follow the note"),
        ("depot", "stock", False, "Start your worker"),
        ("stock", "stock", False, "Start your worker"),
        ("stock", "stock", True, "Deploy a handler"),
    ],
)
async def test_only_a_route_in_the_code_needs_a_handler_or_a_worker(
    database, lean_kernel, goes_to, others_go_to, has_worker, advice
):
    """The backlog of any other has a note with its commands."""
    apply(database, shop("stock", paid=["stock"]))
    append(database, 1)
    apply(database, shop(goes_to, paid=[others_go_to]))
    if has_worker:
        lean_kernel.retry(lean_kernel.claim_one("stock"), delay=HOUR, **NO_HANDLER)
        lean_kernel.run(HEARTBEAT)
    assert advice in (await diagnosis(database)).advice


@pytest.mark.scenario
@pytest.mark.parametrize("failure", [NO_HANDLER, {}], ids=["no-handler", "outage"])
async def test_the_advised_retry_runs_as_printed(database, lean_kernel, tmp_path, failure):
    """It ends the wait of a delivery that has failed."""
    apply(database, shop("stock"))
    append(database, 1)
    lean_kernel.retry(lean_kernel.claim_one("stock"), delay=HOUR, **failure)
    lean_kernel.run(HEARTBEAT)
    command, by_cause = re.findall("`(seapost .+?)`", (await diagnosis(database)).advice)
    assert "retrying" in (await run(database, tmp_path, by_cause)).stdout
    assert (await run(database, tmp_path, command)).code == 0
    assert len(lean_kernel.claim("stock")) == 1


@pytest.mark.req("SET-40")
async def test_a_moved_jobs_delivery_leads_to_the_move(database, lean_kernel, tmp_path):
    """The first command in its advice prints it."""
    apply(database, shop("stock"))
    append(database, 1)
    apply(database, shop("depot"))
    claim = lean_kernel.claim_one("stock")
    lean_kernel.retry(claim, delay=HOUR, **NO_HANDLER)
    shown = await run(database, tmp_path, f"seapost delivery show {claim.fence.event_id} stock --json")
    command = re.findall("`(seapost .+?)`", shown.stdout)[0]
    assert "--move-to depot" in (await run(database, tmp_path, command)).stdout


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize(
    ("error", "delay", "seconds", "code"),
    [
        (NO_HANDLER, timedelta(0), 10, "delivering"),
        (NO_HANDLER, timedelta(0), 0, "backing_off"),
        (NO_HANDLER, HOUR, 10, "backing_off"),
        (NO_HANDLER | {"reference": "handler-OSError-0123456789abcdef"}, timedelta(0), 10, "backing_off"),
    ],
    ids=["handled", "too_soon_to_tell", "still_refused", "another_error"],
)
async def test_a_handler_that_works_on_the_backlog_is_not_missing(database, lean_kernel, error, delay, seconds, code):
    """One event has run for these seconds, and the other waits after this error."""
    apply(database, shop("stock"))
    clock = Clock(lean_kernel.connection)
    append(database, 2)
    _, waiting = lean_kernel.claim("stock", lease=HOUR)
    lean_kernel.retry(waiting, delay=delay, **error)
    clock.advance(seconds)
    lean_kernel.run(HEARTBEAT)
    assert (await diagnosis(database)).code == code


@pytest.mark.req("SET-17")
@pytest.mark.parametrize(("others_go_to", "is_move"), [("stock", True), ("depot", True), ("billing", False)])
def test_a_job_that_moves_is_not_told_to_keep_its_consumer(database, others_go_to, is_move):
    """That advice is for an inbox that is replaced as a whole."""
    apply(database, shop("stock", paid=[others_go_to]))
    [rename] = runtime.apply_routes(shop("depot", paid=[others_go_to]), database.dsn).renames
    assert ("a job that moves" in rename.advice, "Keep consumer" in rename.advice) == (is_move, not is_move)
