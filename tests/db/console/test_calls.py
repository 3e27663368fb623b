"""The console and `event show` tell what has become of a call, and find finished calls by their arguments."""

import asyncio
import json
import re
from pathlib import Path

import pytest

import seapost
from seapost.runtime import Worker
from seapost.runtime.jobs import search
from seapost.testing import run_until_idle_async
from tests.db.console.test_task_search import QUEUE, console, listed
from tests.kit import commands
from tests.kit.console import fields, links
from tests.kit.eventually import eventually_async
from tests.kit.html_pages import read, visible
from tests.tasks.test_hooks import UNFINISHED, claim_and_die

pytestmark = pytest.mark.req("TSK-08", "SEC-18")


@pytest.fixture
def shop(database):
    """A queue, and its export, which has a hook and keeps its value."""
    jobs = seapost.Queue()
    apologize = jobs.task(name="apologize")(lambda: None)

    @jobs.task(name="export", max_attempts=1, keep_result=True, on_failure=apologize)
    def export(customer: str, token: str) -> dict[str, str | float]:
        if customer in {"reject", "retire"}:
            raise (seapost.Reject if customer == "reject" else seapost.Retire)("No such customer.")
        return {"url": f"/exports/<b>{customer}.csv", "size": 1.0, "token": token}

    database.route(jobs)
    return jobs, export


def enqueue(database, task, *customers):
    """The IDs of one call for each."""
    with database.connect() as connection:
        return [str(task.enqueue(connection, one, "hunter2")) for one in customers]


def claim(database):
    """Let the oldest waiting call run."""
    with database.connect() as connection:
        connection.execute("select seapost.delivery_claim_v5('queue-default', 1, 'worker', interval '1 hour')")


async def command(database, *arguments):
    """What a command of `seapost` prints."""
    done = await asyncio.to_thread(commands.seapost, *arguments, "--dsn", database.dsn, folder=Path(__file__).parent)
    assert done.code == 0, done.stderr
    return done.stdout


async def shown(database, event_id, *options):
    """What `event show` prints."""
    return await command(database, "event", "show", event_id, *options)


@pytest.mark.scenario
async def test_every_place_names_a_calls_state_as_its_result_does(database, shop):
    """The list, the page and the command; none says `published`."""
    jobs, export = shop
    ids = dict(zip(("succeeded", "failed"), enqueue(database, export, "ann", "reject"), strict=True))
    await run_until_idle_async(database, jobs)
    [ids["running"]] = enqueue(database, export, "bob")
    claim(database)
    ids["waiting"], ids["cancelled"] = enqueue(database, export, "eve", "tom")
    with database.connect() as connection:
        seapost.cancel(connection, ids["cancelled"])
    browser = console(database)
    rows = await read(browser, "/events")
    for state, event_id in ids.items():
        page = await read(browser, f"/events/{event_id}")
        assert (f"{event_id} {state}" in rows, f"State {state}" in page) == (True, True), state
        assert "published" not in (rows + page).lower()
    for state in "succeeded", "failed":
        text = await shown(database, ids[state])
        assert re.search(f"^state +{state}$", text, re.MULTILINE)
        assert "published" not in text


async def test_a_value_needs_the_permission_and_has_the_masks_of_a_payload(database, shop):
    """It is shown on request, and as text."""
    jobs, export = shop
    [call] = enqueue(database, export, "ann")
    await run_until_idle_async(database, jobs)
    reader, other, path = console(database, payloads=True), console(database), f"/events/{call}"
    assert "Value Hidden" in await read(other, path)
    await read(other, path, 403, payload=1)
    assert ".csv" not in await read(other, path) + await read(reader, path) + await shown(database, call, "--json")
    page = await reader.get(path, params={"payload": 1})
    value = {"url": "/exports/<b>ann.csv", "size": 1.0, "token": "***"}
    assert json.loads(re.findall(r"Value (\{.*?\})", visible(page.text))[0]) == value
    assert ("<b>" in page.text, "hunter2" in page.text) == (False, False)
    document = json.loads(await shown(database, call, "--json", "--payload"))["call"]
    assert document["value"] == value


@pytest.mark.scenario
async def test_a_call_and_its_hook_link_to_each_other(database, shop):
    """Each failed call has its own. An event that only names the call as its cause is no hook."""
    jobs, export = shop
    calls = enqueue(database, export, "reject", "retire")
    with database.connect() as connection:
        correlation = seapost.Correlation("request", causation_id=calls[0])
        other = seapost.append(connection, export.event("ann", "hunter2"), correlation=correlation)
    await run_until_idle_async(database, jobs)
    browser, connection = console(database), database.connect()
    query = "select causation_id, event_id::text from seapost.outbox_events where aggregate_kind = 'apologize'"
    hooks = dict(connection.execute(query).fetchall())
    for call in calls:
        for source, target, words in (
            (call, hooks[call], "Failure task apologize succeeded"),
            (hooks[call], call, "Failure task of"),
        ):
            page = await browser.get(f"/events/{source}")
            found = {one for one in links(page) if re.fullmatch(r"/events/[\w-]+", one)} - {f"/events/{source}"}
            assert (found, words in visible(page.text)) == ({f"/events/{target}"}, True)
    assert "Failure task" not in await read(browser, f"/events/{other}")
    assert "The task retired itself." in await read(browser, f"/events/{calls[1]}")
    assert f"{hooks[calls[0]]} (apologize, succeeded)" in await shown(database, calls[0])


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("state", ["retired", "running"])
async def test_a_retired_call_names_who_retired_it_and_why(database, shop, state):
    """Also while its last attempt still runs. The reason stays text."""
    [call], browser = enqueue(database, shop[1], "ann"), console(database, actions=True)
    if state == "running":
        claim(database)
    form = fields(await browser.get("/deliveries/preview", params=QUEUE | {"action": "retire"}))
    await browser.post("/deliveries/action", data=form | {"case": "<i>Ann has left"})
    [(actor,)] = database.connect().execute("select started_by from seapost.redelivery_jobs")
    for text in await read(browser, f"/events/{call}"), await shown(database, call):
        assert f"Retired by {actor}: <i>Ann has left" in text
        assert re.search(f"[Ss]tate +{state}", text)


async def test_a_killed_call_says_that_it_was_interrupted(database, shop):
    """The claim that then finds its attempts used up is not what went wrong."""
    jobs, export = shop
    [call], connection = enqueue(database, export, "ann"), database.connect(autocommit=True)
    claim_and_die(connection)
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: not connection.execute(UNFINISHED).fetchall())
    page = await read(console(database), f"/events/{call}")
    for text in page, await shown(database, call):
        assert "Attempt 1 was interrupted: its worker was killed" in text
    assert re.findall(r"Attempt \d: (\D+) \d", page) == ["not started", "interrupted"]
    assert "Failure task apologize" in page


async def test_finished_calls_are_found_by_a_whole_argument(database, shop):
    """Never by a masked value, nor without the permission."""
    jobs, export = shop
    names = ["ann", "anna", "ann lee", "ann@example.com", "joann", "42", "42.5", 'a"n']
    ids = dict(zip(names, enqueue(database, export, *names), strict=True))
    await run_until_idle_async(database, jobs)
    browser = console(database, payloads=True)
    for text, expected in {
        "customer=ann": ["ann"],
        'CUSTOMER="Ann",': ["ann"],
        "=ann": ["ann"],
        "customer='ann lee'": ["ann lee"],
        '"customer=ann lee"': ["ann lee"],
        'customer="a\\"n"': ['a"n'],
        "customer=42": ["42"],
        "tomer=ann": [],
        "ann@": ["ann@example.com"],
        "export nna": ["anna"],
        ids["joann"]: ["joann"],
        "hunter2": [],
        "token=hunter2": [],
    }.items():
        assert listed(await browser.get("/events", params={"q": text})) == [ids[one] for one in expected], text
    await read(console(database), "/events", 403, q="ann")


async def test_a_search_that_runs_out_of_time_goes_on_where_it_stopped(database, shop, monkeypatch):
    """Each request reads a bounded number of calls."""
    ids = enqueue(database, shop[1], "ann", "bob", "eve", "ann", "tom")
    monkeypatch.setattr(search, "SECONDS", 0)
    monkeypatch.setattr(search, "PAGE_SIZE", 2)
    browser = console(database, payloads=True)
    pages = [await browser.get("/events", params={"q": "customer=ann"})]
    while more := [one for one in links(pages[-1]) if "cursor=" in one]:
        assert "Older events may also match" in pages[-1].text
        pages.append(await browser.get(more[0]))
    assert [listed(one) for one in pages] == [[ids[3]], [], [ids[0]]]
