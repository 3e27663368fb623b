"""An operation that is killed after any of its commits, and never run again, leaves a database that delivers."""

import asyncio
import itertools
import re
from contextlib import ExitStack
from datetime import timedelta

import pytest

import seapost
from seapost.database.installer import GuardLevel, migrate
from seapost.runtime import Worker
from tests.compat.installation import restored
from tests.db.retention.test_partitions import SMALL
from tests.kit import accounts, archives, builders, commands, cutovers, old_events
from tests.kit.clock import Clock
from tests.kit.database import DatabaseServer, TestDatabase
from tests.kit.eventually import eventually_async
from tests.kit.kernel import Kernel
from tests.kit.stopping import stop_after

pytestmark = [pytest.mark.req("F71"), pytest.mark.timeout(600)]

YEAR = timedelta(days=365).total_seconds()


class Placed(seapost.Event, type=builders.PLACED):
    """The kit's usual event."""

    total: str


class Shop:
    """A database with delivered events, and a consumer for the next."""

    def __init__(self, database):
        self.database, self.kernel = database, Kernel(database.connect(autocommit=True))
        self.clock = Clock(self.kernel.connection)
        self.fill()

    def fill(self):
        """Store what the operation works on."""
        self.kernel.route()
        self.old = old_events.delivered(self.kernel, self.clock, 5)

    def consumers(self):
        """What the worker serves."""
        inbox = seapost.Inbox(builders.consumer_of(builders.BILLING), destination=builders.BILLING)
        self.handled = []
        inbox.consumer(Placed)(lambda _transaction, event: self.handled.append(event.total))
        return [inbox]

    def append(self):
        """Append an event of the clock's time, and return a test of whether it was delivered."""
        event_id = old_events.identifier(self.clock.now)
        self.kernel.append(builders.envelope(eventId=str(event_id), payload={"total": "late"}))
        return lambda: self.kernel.status(event_id) == "acknowledged" and self.handled == ["late"]


class Bank(Shop):
    """Two versions of a projection, of which the first is active."""

    def fill(self):
        """Its events are not delivered yet."""
        accounts.prepare_database(self.database, "1", "2")
        ids = sorted(old_events.identifier(self.clock.now) for _ in range(5))
        self.old = [accounts.moved("first", number, eventId=str(one)) for number, one in enumerate(ids, 1)]
        self.kernel.append(*self.old)

    def consumers(self):
        """Both versions."""
        return [[accounts.accounts("1"), accounts.accounts("2")]]

    def append(self):
        """The version that readers see must have every event."""
        late = accounts.moved("first", 6, eventId=str(old_events.identifier(self.clock.now)))
        self.kernel.append(late)
        expected = accounts.fold_of([*self.old, late])
        return lambda: accounts.balances(self.kernel, cutovers.current(self.kernel)) == expected


def big(database):
    """Every partition counts as too large to scan under a lock."""
    shop = Shop(database)
    shop.kernel.run(SMALL)
    return shop


def expired(database):
    """The first partition's events are old."""
    shop = Shop(database)
    old_events.split(shop.kernel)
    shop.clock.advance(old_events.OLD.total_seconds())
    return shop


def archived(database):
    """All but one of them are archived."""
    shop = expired(database)
    old_events.archive(shop.kernel, shop.old[1:])
    return shop


def rebuilt(database):
    """The second version is ready."""
    bank = Bank(database)
    archives.deliver_accounts(database, bank.kernel)
    accounts.rebuild(database, accounts.accounts("2"))
    return bank


def status(database, folder):
    """All that `seapost status` prints."""
    done = commands.seapost("status", "--dsn", database.dsn, folder=folder)
    return " ".join((done.stdout + done.stderr).split())


def mend(site, text):
    """Do what `status` advises about a stopped operation, and return its cause; None if it advises nothing."""
    if "Writes are frozen" in text:
        with site.database.connect(autocommit=True) as connection:
            for statement in re.findall("`((?:SET|ALTER) .+?)`", text):
                connection.execute(statement)
        return "freeze"
    if re.search("A cutover .* holds back .* `seapost projection abandon APP`", text):
        cutovers.cutover(site.database).abandon()
        return "cutover"
    return None


async def delivers_a_year_later(site):
    """With a worker that has the default settings."""
    async with Worker(*site.consumers(), dsn=site.database.dsn):
        site.clock.advance(YEAR)
        await eventually_async(site.append(), what="the delivery")
    assert site.kernel.defects() == []


def row(name, prepare, operation, commits_min, causes=()):
    """`causes` are what `status` may ask an operator to mend. Only the split is in the gate."""
    marks = () if name == "split" else pytest.mark.scenario
    return pytest.param(prepare, operation, commits_min, set(causes), id=name, marks=marks)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("prepare", "operation", "commits_min", "causes"),
    [
        row("split", big, "extend", 9),
        row("rotation", Shop, "extend", 4),
        row("archive", expired, "archive", 3),
        row("purge", archived, "purge", 9),
        row("deletion", expired, "delete", 12),
        row("rebuild of the active version", Bank, "rebuild_active", 2),
        row("rebuild of a shadow", Bank, "rebuild_shadow", 3),
        row("cutover", rebuilt, "cutover", 5, ["cutover"]),
        row("write freeze", Shop, "freeze", 2, ["freeze"]),
    ],
)
async def test_a_stopped_operation_needs_no_other_step(
    database_server, tmp_path, *, prepare, operation, commits_min, causes
):
    """Either an event is delivered a year later, or `status` at once names a command after which it is."""
    named = set()
    for commits in itertools.count(1):
        with ExitStack() as stack:
            stack.callback(database_server.drop, database := database_server.create(GuardLevel.LEAN))
            site = await asyncio.to_thread(prepare, database)
            if not stop_after(commits, operation, database, tmp_path / str(commits)):
                break
            text = status(database, tmp_path)
            print(f"after commit {commits}: {text}")  # noqa: T201 - shown with a failure
            assert re.match("Healthy|Needs attention: (?![^.]*retention)", text)
            named.add(mend(site, text))
            await delivers_a_year_later(site)
    assert commits > commits_min
    assert named - {None} == causes


class Upgraded(Shop):
    """A database of an earlier release, whose routes and events exist already."""

    def fill(self):
        """Nothing is added."""


@pytest.mark.scenario
async def test_a_stopped_upgrade_is_named_by_status(tmp_path):
    """Until the schema serves this release, `status` says to run `migrate`."""
    named = []
    with restored("seapost", "0.11.0") as installation:  # it lacks functions that this release needs
        server, old = DatabaseServer(installation.dsn()), TestDatabase("outbox", installation.dsn("outbox"))
        with old.connect(autocommit=True) as connection:
            Kernel(connection).route("900")
        for commits in itertools.count(0):
            with ExitStack() as stack:
                stack.callback(server.drop, database := server.copy(old))
                if not stop_after(commits, "migrate", database, tmp_path):
                    break
                named.append("`seapost migrate`" in status(database, tmp_path))
                if named[-1]:
                    migrate(database.dsn)
                await delivers_a_year_later(Upgraded(database))
        for line in ("seapost migrate --post", "seapost migrate --post --consumer"):  # `restored` ends with `doctor`
            installation.run(line)
    assert (named[0], named[-1]) == (True, False)
