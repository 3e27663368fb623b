"""After an incident, a unique key still has one call."""

import asyncio
import io
import re
from datetime import timedelta

import pytest

import seapost
from seapost.cli.main import run
from seapost.console import Access, create_console
from seapost.errors import EventConflict
from seapost.testing import run_until_idle
from tests.kit.console import TOKEN, client, fields

pytestmark = pytest.mark.req("TSK-07")

QUEUE, LEFT_OUT = "queue-default", "left out: a later job has taken their unique key"


class Clicks:
    """One user has tried three times during an outage, another once, and two calls have no key."""

    def __init__(self, database):
        self.database, self.jobs, self.runs, self.is_down = database, seapost.Queue(), [], True

        @self.jobs.task
        def load(click: int):
            if self.is_down:
                raise seapost.Reject
            self.runs.append(click)

        database.route(self.jobs)
        self.load, self.ids = load, []
        for click, key in enumerate([17, 17, 17, 18, None, None]):
            with database.connect() as connection:
                self.ids.append(str(load.using(unique=key).enqueue(connection, click)))
            run_until_idle(database, self.jobs)
        self.is_down = False

    def run(self):
        """The clicks that run now."""
        self.runs.clear()
        run_until_idle(self.database, self.jobs)
        return sorted(self.runs)


def command(database, *words):
    """The exit code of a command that changes deliveries."""
    return run([*words, "--case=INC-1", "--yes", "--dsn", database.dsn])


def test_a_redelivery_runs_the_latest_call_of_each_key(database, capsys):
    """An earlier one runs only if it is the only call named."""
    clicks, redeliver = Clicks(database), ("quarantine", "redeliver", "--destination", QUEUE)
    for flags in (["--dry-run"], []):
        assert command(database, *redeliver, *flags) == 0
        said = capsys.readouterr()
        assert re.search(f"2 {LEFT_OUT}.* same work twice", said.out)
        assert "warning" not in said.out + said.err
    assert clicks.run() == [2, 3, 4, 5]
    command(database, *redeliver, "--event", clicks.ids[0], "--event", clicks.ids[1])
    assert (f"2 {LEFT_OUT}" in capsys.readouterr().out, clicks.run()) == (True, [])
    assert (command(database, *redeliver, "--event", clicks.ids[0]), clicks.run()) == (0, [0])


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("is_retired", [False, True])
def test_a_command_names_the_later_call_before_it_asks(database, capsys, monkeypatch, is_retired):
    """With its present state. A key's latest call, and one without a key, get no warning."""
    clicks, words = Clicks(database), ["quarantine", "redeliver"]
    if is_retired:
        command(database, "destination", "retire", QUEUE, "--type", "load")
        words = ["destination", "replay", QUEUE]

    def asked(number):
        capsys.readouterr()
        monkeypatch.setattr("sys.stdin", io.StringIO("n\n"))
        run([*words, "--event", clicks.ids[number], "--case=INC-1", "--dsn", database.dsn])
        return re.findall(r"(?s)A later job, (\S+) \((\w+)\).*Continue\?", capsys.readouterr().err)

    assert [asked(one) for one in (0, 2, 4)] == [[(clicks.ids[2], "retired" if is_retired else "failed")], [], []]
    assert (command(database, *words, "--event", clicks.ids[2]), clicks.run()) == (0, [2])
    assert (asked(0), clicks.run()) == ([(clicks.ids[2], "succeeded")], [])


async def test_the_console_sends_no_earlier_call_without_its_warning(database):
    """The user tries again while the operator reads the preview."""
    clicks = await asyncio.to_thread(Clicks, database)
    browser = client(create_console(database.dsn, access=Access(token=TOKEN, actor="ada", actions=True)))
    query = {"destination": QUEUE, "action": "retry", "event": clicks.ids[3]}
    before = await browser.get("/deliveries/preview", params=query)
    with database.connect() as connection:
        later = clicks.load.using(unique=18).enqueue(connection, 6)
    answer = await browser.post("/deliveries/action", data=fields(before), follow_redirects=True)
    assert ("later job" in before.text, LEFT_OUT in answer.text) == (False, True)
    assert f"A later job, {later} (waiting)" in (await browser.get("/deliveries/preview", params=query)).text
    assert await asyncio.to_thread(clicks.run) == [6]


def test_a_redelivery_leaves_a_key_that_is_being_taken(database):
    """The new call is not yet committed, so neither side can see the other."""
    clicks = Clicks(database)
    with database.connect() as connection:
        clicks.load.using(unique=18).enqueue(connection, 6)
        command(database, "quarantine", "redeliver", "--destination", QUEUE)
    assert clicks.run() == [2, 4, 5, 6]


def test_a_replay_of_retired_calls_does_the_same(database):
    """They would run side by side too."""
    clicks = Clicks(database)
    assert command(database, "destination", "retire", QUEUE, "--type", "load") == 0
    assert (command(database, "destination", "replay", QUEUE, "--undelivered"), clicks.run()) == (0, [2, 3, 4, 5])


@pytest.mark.scenario
async def test_the_console_names_a_call_only_if_it_alone_is_ticked(database):
    """A second "Retry all" may find just one earlier call, and must not take that for a choice."""
    clicks = await asyncio.to_thread(Clicks, database)
    browser = client(create_console(database.dsn, access=Access(token=TOKEN, actor="ada", actions=True)))

    async def retry(**query):
        preview = await browser.get("/deliveries/preview", params={"destination": QUEUE, "action": "retry", **query})
        texts = [preview.text]
        if "events" in (form := fields(preview)):
            texts.append((await browser.post("/deliveries/action", data=form, follow_redirects=True)).text)
        return [LEFT_OUT in text for text in texts], await asyncio.to_thread(clicks.run)

    assert await retry() == ([True, True], [2, 3, 4, 5])
    assert await retry(event=clicks.ids[0]) == ([False, False], [0])
    assert await retry() == ([True], [])


class Reminded(seapost.Event, type="user.reminded@1"):
    """A delayed event with a name."""


@pytest.mark.req("DLY-02")
def test_a_retired_call_or_event_frees_its_name_at_once(database):
    """Its successor holds the name as usual."""
    jobs, shop, later = seapost.Queue(), seapost.Application("shop"), timedelta(days=30)
    remind = jobs.task(name="remind")(lambda: None).using(unique=17, not_before=later)
    shop.route(Reminded, "mail")
    database.route(jobs)
    database.route(shop)
    ways = [
        (QUEUE, remind.enqueue, seapost.AlreadyEnqueued),
        ("mail", lambda one: seapost.append(one, Reminded(), name="user/17", not_before=later), EventConflict),
    ]
    for destination, store, refusal in ways:
        with database.connect() as connection:
            first = store(connection)
        assert command(database, "destination", "retire", destination, "--event", str(first)) == 0
        with database.connect() as connection:
            assert store(connection) != first
        with pytest.raises(refusal), database.connect() as connection:
            store(connection)
