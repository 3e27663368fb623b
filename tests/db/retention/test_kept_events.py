"""In its inbox's database, an event that stays holds back only its own receipts."""

from datetime import timedelta

import pytest

import seapost
from seapost.runtime import Operator
from seapost.testing import run_until_idle_async
from tests.db.operating.test_route_differences import shop
from tests.db.retention.test_deletion import DAY, run_pass
from tests.db.retention.test_maintenance import EXPIRE, FIRST, receive
from tests.kit import builders, old_events
from tests.kit.clock import Clock
from tests.kit.consumer import Ordered
from tests.kit.kernel import Kernel
from tests.kit.redelivery import Jobs

pytestmark = pytest.mark.req("RET-10")


@pytest.mark.scenario
@pytest.mark.parametrize("kind", ["consumer", "effect"])
async def test_a_quarantined_and_a_delayed_event_apply_once_below_the_horizon(database, kind):
    """Meanwhile, later receipts expire, and retention asks for no attention."""
    kernel, inbox, seen = Kernel(database.connect(autocommit=True)), seapost.Inbox("mail"), []
    if kind == "effect":
        inbox.effect(Ordered)(lambda event: seen.append(event.do))
    else:
        inbox.consumer(Ordered)(lambda _transaction, event: seen.append(event.do))

    def append(name, **options):
        with database.connect() as connection:
            return seapost.append(connection, Ordered(do=name), **options)

    database.route(shop("mail"))
    failed = append("failed")
    kernel.quarantine(*kernel.claim("mail"))
    append("delayed", not_before=timedelta(days=200))
    append("later")
    await run_until_idle_async(database, inbox)
    clock, jobs = Clock(kernel.connection), await Jobs.open(database)
    clock.set(kernel.value("select now() + interval '100 days'"))
    assert (run_pass(database).receipts_expired, kernel.count("inbox_receipt")) == (1, 0)
    status = await Operator(database.dsn).status()
    assert (len(status.overdue), status.is_deletion_stalled) == (2, False)
    clock.advance(101 * DAY)
    assert await jobs.run() == 1
    await run_until_idle_async(database, inbox)
    run_pass(database)
    assert await jobs.run("replay", destination="mail", event_ids=[failed]) == 1
    assert (await run_until_idle_async(database, inbox)).acknowledged == 1
    assert sorted(seen) == ["delayed", "failed", "later"]
    assert not (await Operator(database.dsn).status()).is_deletion_stalled
    clock.advance(2 * DAY)
    assert (await Operator(database.dsn).status()).is_deletion_stalled  # no pass has deleted them


def test_an_event_that_is_stored_after_its_receipt_expired_is_still_refused(lean_kernel):
    """It first came from another database."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    [old] = old_events.envelopes(clock.now, 1)
    receive(kernel, [old], clock.now)
    clock.advance(200 * DAY)
    assert (kernel.value(EXPIRE, 100, FIRST), kernel.append(old)) == (1, 1)
    query = "select result from seapost.inbox_meet_v1('billing_consumer', %s, %s)"
    assert kernel.value(query, [builders.event_id_of(old)], [builders.digest(old)]) == "conflict"
