"""Replay and reconcile follow a consumer across a rename of its destination."""

import pytest

import seapost
from seapost import Destination
from seapost.testing import run_until_idle_async
from tests.kit import old_events
from tests.kit.clock import Clock
from tests.kit.kernel import Kernel
from tests.kit.redelivery import Jobs, archive_all, purge

pytestmark = pytest.mark.req("RTY-07")
OLD, NEW = Destination("billing", ordered=True), Destination("invoicing", consumer="billing", ordered=True)


class Moved(seapost.Event, type="crate.moved@1", producer="shop"):
    """A change of the only key."""

    step: int


def route(database, *destinations):
    """Apply routes to these destinations."""
    application = seapost.Application("shop")
    application.route(Moved, *destinations)
    database.route(application)


def append(database, clock, step):
    """Append the key's next revision."""
    with database.connect() as connection:
        event_id = old_events.identifier(clock.advance(1))
        seapost.append(connection, Moved(step=step), key="c1", revision="next", event_id=event_id)


async def deliver(database, destination):
    """Deliver what is due to the consumer `billing`; return the steps that it applied."""
    inbox, steps = seapost.Inbox("billing", destination=destination.name), []
    inbox.consumer(Moved)(lambda _transaction, event: steps.append(event.step))
    await run_until_idle_async(database, inbox, attempts_max=1)
    return steps


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("is_purged", [False, True])
async def test_a_renamed_destination_has_the_history_of_its_old_name(database, tmp_path, is_purged):
    """Replay queues nothing that cannot be acknowledged. After a restore, reconcile brings it back, in order."""
    kernel, jobs = Kernel(database.connect(autocommit=True)), await Jobs.open(database)
    clock = Clock(kernel.connection)
    route(database, OLD)
    for step in (1, 2):
        append(database, clock, step)
    assert await deliver(database, OLD) == [1, 2]
    if is_purged:
        archive_all(database, kernel, clock, tmp_path)
        assert purge(database).left == 2
    route(database, NEW)
    append(database, clock, 3)
    everything = await jobs.preview("replay", destination=NEW.name)
    assert (everything.total, everything.problems["renamed"].count) == (0, 2)
    for kind, options in (("replay", {"undelivered": True}), ("reconcile", {})):
        preview = await jobs.preview(kind, destination=NEW.name, **options)
        assert (preview.total, preview.problems) == (0, {})
    with kernel.connection.transaction():  # as a backup from before the first event has it
        kernel.run("set local session_replication_role = replica; delete from seapost.inbox_receipt")
    assert await jobs.run("reconcile", destination=NEW.name) == 2
    assert (await deliver(database, NEW), kernel.defects()) == ([1, 2, 3], [])


async def test_a_backlog_moves_to_the_new_name_only_once_it_is_retired(database):
    """Until then, the old name may still deliver it. A destination that stays routed is not a former name."""
    jobs, clock = await Jobs.open(database), Clock(database.connect(autocommit=True))
    route(database, "billing")
    append(database, clock, 1)
    route(database, "billing", NEW)
    assert (await jobs.preview("replay", destination=NEW.name)).total == 1
    route(database, NEW)
    assert (await jobs.preview("replay", destination=NEW.name, undelivered=True)).skipped == {"renamed": 1}
    await jobs.run("retire", destination="billing")
    assert await jobs.run("replay", destination=NEW.name, undelivered=True) == 1
    assert await deliver(database, NEW) == [1]
