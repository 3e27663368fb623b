"""A database from a dump delivers nothing until an operator says what it is, and no other database is held."""

import asyncio
import subprocess
import sys
import time
from contextlib import ExitStack
from dataclasses import replace
from unittest.mock import Mock

import pytest

import seapost
from seapost.cli.main import run
from seapost.console import Access, create_console
from seapost.database.installer import migrate
from seapost.dispatcher import heartbeat
from seapost.errors import InvalidSetting, UnsupportedDatabase
from seapost.runtime import load_settings
from seapost.runtime.deployment.changes import schema_changes
from seapost.testing import FakeConsumer, TestDatabase, run_until_idle
from tests.kit import commands
from tests.kit.console import TOKEN, client
from tests.kit.database import open_directory
from tests.kit.dispatching import open_context
from tests.kit.eventually import eventually_async
from tests.kit.hosting import REPORT, restore, say_production
from tests.kit.kernel import Kernel
from tests.kit.standby import ReplicatedServer
from tests.kit.streams import Service, stream

__all__ = ["stream"]
pytestmark = pytest.mark.req("RTY-09")
COMMAND = "`seapost restored production`"
RELOAD = "update seapost.database_origin set installed_at = installed_at"
"""Writes the origin again, as the load of a dump does."""


class Noted(seapost.Event, type="note.written@1", producer="shop"):
    """Goes to a webhook and an inbox."""


class Filed(seapost.Event, type="note.filed@1", producer="shop"):
    """Goes to an inbox."""


class Shared(seapost.Event, type="note.shared@1", producer="shop"):
    """Goes to a webhook and a stream."""


def shop():
    """The routes of these events."""
    application, hooks = seapost.Application("shop"), seapost.Destination("hooks", webhook=True)
    application.route(Noted, hooks, "books")
    application.route(Filed, "books")
    application.route(Shared, hooks, seapost.Destination("out", publish_only=True))
    return application


def append(database, event=Noted, key="a"):
    """Append the key's next event, and return its revision."""
    with database.connect() as connection:
        event_id = seapost.append(connection, event(), key=key, revision="next")
        return Kernel(connection).value("select aggregate_revision from seapost.event where event_id = %s", event_id)


def kernel_of(database):
    """A new session."""
    return Kernel(database.connect(autocommit=True))


def claims(database):
    """How many deliveries a claim gets at the webhook and at the inbox."""
    kernel = kernel_of(database)
    return [len(kernel.claim(name)) for name in ("hooks", "books")]


def hold(database):
    """The reason for the hold."""
    return kernel_of(database).value("select seapost.database_hold()")


def answer(database, *words):
    """The exit code of `seapost restored`."""
    return run(["restored", *words, "--yes", "--dsn", database.dsn])


@pytest.fixture
def production(database):
    """A database that has had a dispatcher, and owes one event."""
    database.route(shop())
    kernel_of(database).run(REPORT)
    assert append(database) == 1
    return database


@pytest.fixture
def load(database_server):
    """Load a dump of a database into a new one."""
    with ExitStack() as stack:

        def load(source, *options):
            stack.callback(database_server.drop, target := database_server.create())
            restore(source.dsn, target.dsn, *options)
            return target

        yield load


def test_a_dump_is_held_until_an_operator_answers(production, load, capsys):
    """Appends go on, and every tool names the command. The original is not affected."""
    loaded = load(production)
    append(loaded)
    kernel_of(loaded).run(REPORT)
    assert (claims(loaded), claims(production)) == ([0, 0], [1, 1])
    assert kernel_of(loaded).rows("select seapost.dispatcher_due_v1('{hooks,books}')") == []
    for words, code in (("migrate", 0), ("status", 0), ("doctor --no-audit", 7)):
        assert run([*words.split(), "--dsn", loaded.dsn]) == code
        assert COMMAND in capsys.readouterr().out
    assert COMMAND in schema_changes(migrate(loaded.dsn))[0]
    with pytest.raises(InvalidSetting, match=COMMAND):
        run_until_idle(loaded, FakeConsumer("books"))
    assert (answer(loaded, "production"), answer(loaded, "production")) == (0, 0)
    assert (claims(loaded), migrate(loaded.dsn).hold) == ([2, 2], None)


@pytest.mark.scenario
def test_a_copy_delivers_only_new_events_and_no_webhook(production, load, capsys):
    """A dump of the copy needs no answer, unless the copy has become production."""
    copy = load(production)
    append(copy, Filed, "early")
    assert answer(copy, "copy") == 0
    assert "added on the copy itself" in capsys.readouterr().err
    assert append(copy) == 2
    assert claims(copy) == [0, 1]
    assert kernel_of(copy).rows(
        "select destination from seapost.destination_setting where paused_at is not null order by 1"
    ) == [("hooks",), ("out",)]
    assert hold(load(copy)) is None
    assert answer(copy, "production") == 0
    assert hold(load(copy)) == "loaded"


@pytest.mark.scenario
def test_status_and_doctor_say_that_a_paused_webhook_is_a_copys(production, capsys, monkeypatch):
    """Production's pause has no such warning. Under `manage.py`, each command is shown as it is typed there."""
    monkeypatch.setitem(sys.modules, "seapost.django.apps", None)

    def said(words):
        assert run([*words.split(), "--dsn", production.dsn]) == 0
        return capsys.readouterr().out

    said("destination pause hooks")
    assert "a copy" not in said("status")
    said("restored copy --yes")
    for text in (said("status"), said("doctor --no-audit")):
        assert "hooks: This database is a copy, and the destination may still reach real customers" in text
        assert "`manage.py seapost destination resume hooks`" in text
        assert "`seapost " not in text


async def test_the_console_shows_the_hold(production):
    """On the overview and on a destination's page, until the answer."""
    settings = load_settings({"database": {"dsn": production.dsn}})

    async def shown():
        async with client(create_console(settings=settings, access=Access(token=TOKEN))) as browser:
            pages = [(await browser.get(path)).raise_for_status() for path in ("/", "/destinations/hooks")]
        return ["seapost restored production" in page.text for page in pages]

    kernel_of(production).run(RELOAD)
    assert await shown() == [True, True]
    say_production(production.dsn)
    assert await shown() == [False, False]


async def test_the_next_heartbeat_logs_a_new_hold_and_repeats_it_after_a_minute(production, monkeypatch):
    """As when a database is refreshed under a running worker."""
    now, logged = [0], []
    monkeypatch.setattr(heartbeat, "_LOG", Mock(error=lambda *_, **__: logged.append(now[0])))
    changes = {10: RELOAD, 80: "select seapost.database_confirm_v1('tester')", 90: RELOAD}
    kernel = kernel_of(production)
    async with open_context(production) as context:
        beat = heartbeat.Heartbeat(replace(context, clock=lambda: now[0]), [])
        for now[0] in range(0, 100, 5):
            if now[0] in changes:
                kernel.run(changes[now[0]])
            await beat._report([])
    assert logged == [10, 70, 90]


@pytest.mark.scenario
@pytest.mark.parametrize("role", ["production", "copy"])
async def test_a_running_worker_logs_the_command_and_needs_no_restart(production, load, tmp_path, role):
    """The worker of a copy runs only what was appended after the answer."""
    (tmp_path / "books.py").write_text(
        "import seapost\ninbox = seapost.Inbox('books')\n"
        "class Noted(seapost.Event, type='note.written@1', producer='shop'): pass\n"
        "inbox.consumer(Noted)(lambda transaction, event: None)\n"
    )
    loaded = load(production)
    kernel = kernel_of(loaded)
    with commands.Running("dispatch", "--app", "books:inbox", "--dsn", loaded.dsn, folder=tmp_path) as worker:
        assert COMMAND in worker.logged("dispatcher.database_held")["reason"]
        assert kernel.count("delivery_attempt_start") == 0
        assert await asyncio.to_thread(answer, loaded, role) == 0
        append(loaded)
        await eventually_async(
            lambda: not kernel.rows("select from seapost.delivery_queue where destination = 'books'")
        )
    assert kernel.count("inbox_receipt") == (2 if role == "production" else 1)


@pytest.mark.scenario
def test_a_template_a_rewrite_and_an_unused_fixture_are_not_held(database_server, database, load):
    """A fixture stops being one when it owes a delivery or has had a dispatcher."""
    database.route(shop())
    clone = database_server.copy(database)
    try:
        kernel_of(clone).run(REPORT)
        kernel_of(clone).run("vacuum full seapost.database_origin")
        assert (append(clone), claims(clone)) == (1, [1, 1])
    finally:
        database_server.drop(clone)
    fixture = load(database)
    assert (append(fixture), hold(fixture)) == (1, None)
    assert hold(load(fixture)) == "loaded"
    assert claims(fixture) == [1, 1]
    kernel_of(fixture).run(REPORT)
    assert (hold(fixture), hold(load(fixture))) == (None, "loaded")


def test_a_database_whose_origin_is_not_loaded_yet_is_held(production):
    """A parallel restore loads the large tables first. If a tool has left the rows out, the answer still works."""
    kernel_of(production).run("delete from seapost.database_origin; delete from seapost.database_role")
    assert claims(production) == [0, 0]
    say_production(production.dsn)
    assert claims(production) == [1, 1]


@pytest.mark.parametrize("role", ["copy", pytest.param("production", marks=pytest.mark.scenario)])
def test_a_dump_over_a_migrated_schema_is_refused(production, strict_database, load, capsys, monkeypatch, role):
    """The operator can accept the loss. A dump of the result is an ordinary one."""
    programs = kernel_of(production).value("select setting from pg_config where name = 'BINDIR'")
    dump = subprocess.check_output([f"{programs}/pg_dump", production.dsn])
    subprocess.run([f"{programs}/psql", strict_database.dsn], input=dump, capture_output=True, check=True)
    mixed = strict_database
    assert claims(mixed) == [0, 0]
    with pytest.raises(UnsupportedDatabase, match="loaded over the existing schema"):
        migrate(mixed.dsn)
    monkeypatch.setitem(sys.modules, "seapost.django.apps", None)
    assert answer(mixed, role) != 0
    [refusal] = capsys.readouterr().err.splitlines()
    assert all(words in refusal for words in ("stray partitions", "--mixed", "`manage.py seapost restored copy"))
    assert hold(mixed) == "mixed"
    assert answer(mixed, role, "--mixed") == 0
    assert migrate(mixed.dsn).hold is None
    if role == "production":
        assert hold(load(mixed)) == "loaded"


@pytest.mark.scenario
@pytest.mark.req("KEY-07")
def test_each_restore_of_a_backup_starts_above_the_revisions_before_it(production, load):
    """Also for a key with five events a second, one that the backup lacks, and before the answer."""
    first = load(production)
    seen = [append(production), append(production, key="b"), append(first), append(first, key="b")]
    say_production(first.dsn)
    assert append(first) == seen[2] + 1
    assert (append(first, Filed, "c"), append(first, Shared, "d")) == (1, 1)
    started = time.monotonic()
    second = load(production)
    busiest = seen[2] + 5 * (time.monotonic() - started)
    say_production(second.dsn)
    assert seen[:2] == [2, 1]
    assert 1_000_000 < seen[2] == seen[3] < busiest < append(second)


@pytest.mark.req("KEY-07")
def test_repeated_jumps_of_an_old_database_fit_32_bits(production):
    """The years count in the first jump only."""
    kernel = kernel_of(production)
    kernel.run("update seapost.database_origin set installed_at = installed_at - interval '5 years'")
    first = append(production)
    for _ in range(5):
        kernel.run(RELOAD)
        last = append(production)
    assert first + 5_000_000 < last < first + 5_100_000 < 2**31


@pytest.mark.req("KEY-07")
def test_the_answer_moves_the_revisions_of_a_snapshot_once(production):
    """A snapshot is not held, so only the operator can tell."""
    say_production(production.dsn)
    revision = append(production)
    say_production(production.dsn)
    assert 1_000_000 < revision == append(production) - 1


@pytest.mark.scenario
@pytest.mark.req("KEY-07")
def test_a_failover_is_not_held_and_skips_revisions():
    """A restart skips none."""
    with ReplicatedServer(open_directory() / "pair") as server:
        migrate(server.dsn())
        (primary := TestDatabase("postgres", server.dsn())).route(shop())
        assert append(primary) == 1
        server.attach_standby()
        assert append(primary) == 2
        server.promote_standby()
        promoted = TestDatabase("postgres", server.standby.dsn())
        assert 1_000_000 < append(promoted) == append(promoted) - 1
        assert claims(promoted) == [4, 4]
        for one in (primary, promoted):
            one.close()


@pytest.mark.scenario
async def test_copies_of_both_ends_of_a_stream_leave_production_alone(stream, load, capfd, request):
    """Neither uses the broker, held or as a copy. Under another name, the copy subscribes."""
    producer, subscriber = await stream.producer(), await stream.subscriber()
    producer.append("a", 1)
    async with producer.worker(), subscriber.worker():
        await subscriber.applies(1)
    producer.append("a", 2)
    async with producer.worker():
        await producer.publishes()
    copies = [Service(one.server, load(one.database), one.values) for one in (producer, subscriber)]
    for one in copies:
        request.addfinalizer(one.connection.close)
    copies[1].inboxes, published = subscriber.inboxes, len(stream.broker.log)

    async def are_refused(*reasons):
        logged = []

        def refusals():
            logged.append(capfd.readouterr().err)
            return [line for line in "".join(logged).splitlines() if "transport.failed" in line]

        for copy, reason in zip(copies, reasons, strict=True):
            capfd.readouterr()
            logged.clear()
            async with copy.worker():
                await eventually_async(lambda reason=reason: any(reason in line for line in refusals()))
        assert (len(stream.broker.log), copies[1].applied()) == (published, [1])

    await are_refused(COMMAND, COMMAND)
    for one in copies:
        assert (await one.run("restored copy --yes"))[0] == 0
    await are_refused("seapost destination resume out", "another name")
    async with subscriber.worker():
        await subscriber.applies(2)
    subscriber.values["subscriptions"]["orders"] |= {"subscriber": "staging"}
    async with copies[1].worker():
        await copies[1].applies(2)
