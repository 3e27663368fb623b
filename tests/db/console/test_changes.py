"""Retire stops running deliveries from starting again, and the answer says what became of each delivery."""

import re

import pytest

import seapost
from seapost.console import Access, create_console
from seapost.runtime import Operator, Selection
from seapost.testing import run_until_idle_async
from tests.db.console.test_calls import command
from tests.kit.clock import Clock
from tests.kit.console import TOKEN, client, fields, place, route
from tests.kit.html_pages import visible

pytestmark = pytest.mark.req("RTY-06", "RTY-07")
STATUSES = "select status from seapost.outbox_deliveries order by event_id"


def opened(database, actor="ada", **permissions):
    """A client of a console that allows actions."""
    return client(create_console(database.dsn, access=Access(token=TOKEN, actor=actor, actions=True, **permissions)))


async def preview(browser, action="retire", **query):
    """The preview's page."""
    return await browser.get("/deliveries/preview", params={"destination": "billing", "action": action, **query})


async def confirm(browser, page, case="obsolete"):
    """The text of the page that answers."""
    done = await browser.post("/deliveries/action", data=fields(page) | {"case": case}, follow_redirects=True)
    return visible(done.text)


@pytest.mark.scenario
@pytest.mark.parametrize("is_ordered", [False, True])
async def test_a_running_attempt_is_the_last_however_it_ends(database, lean_kernel, is_ordered):
    """A failure, a rejection and a lost lease retire the delivery under the operator's job. A success counts."""
    route(database, "billing")
    kernel = lean_kernel
    clock, operator, browser = Clock(kernel.connection), Operator(database.dsn), opened(database)
    await operator.set_ordered("billing", ordered=is_ordered)
    ids = [place(database, str(key)) for key in range(5)]
    waiting, fails, rejected, lost, succeeds = sorted(kernel.claim("billing"), key=lambda one: one.fence.event_id)
    kernel.retry(waiting)
    assert "1 of 5 retired. 4 still running" in await confirm(browser, await preview(browser))
    successor = place(database, "1", revision=2)
    kernel.retry(fails)
    kernel.quarantine(rejected)
    kernel.acknowledge(succeeds)
    clock.advance(3_600)
    kernel.run("select seapost.delivery_recover_v2(100, '0', null)")
    assert [one.fence.event_id for one in kernel.claim("billing")] == [successor]
    assert [status for (status,) in kernel.rows(STATUSES)][:5] == [*["retired"] * 4, "acknowledged"]
    [job] = await operator.redelivery.jobs()
    assert (job.state, await operator.redelivery.outcomes(job.idempotency_key)) == ("finished", {"retired": 4})

    replay = await operator.redelivery.preview(
        "replay", Selection(destination="billing", event_ids=[lost.fence.event_id])
    )
    assert replay.skipped == {"withdrawn": 1}
    replay = await operator.redelivery.preview("replay", Selection(destination="billing", event_ids=ids[4:]))
    await operator.redelivery.run(replay, key="again", case="C-1")
    kernel.retry(kernel.claim_one("billing"))
    assert kernel.claim_one("billing").fence.event_id == ids[4]


@pytest.mark.req("TSK-06")
async def test_a_preview_says_which_calls_get_no_hook(database):
    """In the console and the command. A quarantined call has had its hook, and an event has none."""
    jobs, browser = seapost.Queue(), opened(database)

    @jobs.task(name="export", on_failure=jobs.task(name="sorry")(lambda: None))
    def export():
        raise seapost.Reject

    database.route(jobs)
    route(database, "billing")
    place(database, "1")
    with database.connect() as connection:
        export.enqueue(connection)
    await run_until_idle_async(database, jobs)
    for destination in "billing", "queue-default":
        page = await preview(browser, destination=destination)
        assert ("Retire 1 delivery" in page.text, "on_failure" in page.text) == (True, False)
    with database.connect() as connection:
        export.enqueue(connection)
    page = await preview(browser, destination="queue-default")
    printed = await command(database, "destination", "retire", "queue-default", "--type", "export", "--dry-run")
    for text in visible(page.text), printed:
        assert re.search(r"runs no on_failure task.* running: export \(1\)", text), text


async def test_the_retrying_include_those_whose_retry_is_running(database, lean_kernel):
    """But not a first attempt."""
    route(database, "billing")
    failed, browser = place(database, "1"), opened(database)
    lean_kernel.retry(lean_kernel.claim_one("billing"))
    place(database, "2")
    assert len(lean_kernel.claim("billing")) == 2
    assert fields(await preview(browser, state="retrying"))["events"] == str(failed)


@pytest.mark.scenario
async def test_what_a_colleague_has_retired_reads_already_retired(database):
    """In the answer to an earlier preview, and in a later preview of the same rows."""
    route(database, "billing")
    ids, ada, grace = [str(place(database, str(key))) for key in range(3)], opened(database), opened(database, "grace")
    earlier = await preview(ada)
    assert "includes 3 that are not failing" in earlier.text
    assert "2 of 2 retired. Deliveries" in await confirm(grace, await preview(grace, event=ids[:2]))
    assert "Left out: 2 already retired." in (await preview(ada, event=ids)).text
    for _ in range(2):
        assert "1 of 3 retired. 2 already retired. Deliveries" in await confirm(ada, earlier)


async def test_a_preview_shows_a_few_payloads_and_takes_a_mistake_back(database):
    """The payloads need their permission. A mistaken filter also returns with its entries."""
    route(database, "billing")
    for key in range(5):
        place(database, str(key), note=f"note-{key}")
    browser = opened(database, payloads=True)
    assert "note-" not in (await preview(opened(database))).text
    page = await preview(browser)
    assert (page.text.count("note-"), "and 2 more" in page.text) == (3, True)
    again = await confirm(browser, page, case="x" * 201)
    assert "reason: must be 1 to 200 characters and not blank." in again
    assert "Retire 5 deliveries" in again
    listed = await browser.get("/deliveries?destination=biling&key=17")
    assert (listed.status_code, 'name="key" type="text" value="17"' in listed.text) == (400, True)
