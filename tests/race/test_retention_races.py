"""Old events leave beside everybody else's work: what comes at the last moment counts, and ordinary work goes on."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import psycopg
import pytest

from seapost.upkeep.retention import Retention
from tests.kit import builders, old_events
from tests.kit.builders import BILLING, PLACED, SEARCH, SHIPPED
from tests.kit.clock import Clock
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel
from tests.kit.sessions import SessionFactory

HOLD = "select seapost.retention_hold_v1('event_type', %s, null, null, null, null, 'case 7', 'ann')"
REBUILD = "select seapost.projection_register_v2('view', '1', %s, '{1}', '{}', '{}', 'search@view@1', 'ann')"
LEAVE = "select seapost.retention_leave_v1(%s::int, 5000)"


def _examined(kernel: Kernel, clock: Clock, count: int) -> int:
    """A removal of so many archived events that has been examined and may go on."""
    old = old_events.delivered(kernel, clock, count)
    old_events.split(kernel)
    old_events.archive(kernel, old)
    clock.advance(old_events.OLD.total_seconds())
    run_id = kernel.value("select seapost.retention_begin_v1('event', 'tester')")
    assert kernel.value("select seapost.retention_examine_v1(%s::int, 1000)", run_id) == "examined"
    return run_id


@pytest.mark.req("NEG-49", "RET-09", "RET-08", "F70")
@pytest.mark.parametrize(
    ("obligation", "argument", "stays"),
    [(HOLD, PLACED, ("examined", {"legal_hold": 4})), (REBUILD, [PLACED], ("refused", {"not_projected": 4}))],
    ids=["hold", "rebuild"],
)
def test_an_obligation_that_is_being_written_is_waited_for(
    kernel: Kernel,
    clock: Clock,
    each_guard_database: TestDatabase,
    sessions: SessionFactory,
    obligation: str,
    argument: object,
    stays: tuple[str, dict[str, int]],
) -> None:
    """The exchange does not overtake a hold or a new projection that has begun to commit; then it looks again.

    Waiting helps a projection, so the removal is refused; what is held stays while the partition leaves.
    """
    run_id = _examined(kernel, clock, 4)
    one, two = sessions(each_guard_database)
    one.execute(obligation, (argument,))  # pyright: ignore[reportArgumentType]
    leaving = two.start(LEAVE, (run_id,))
    two.wait_until_blocked(by=one)
    one.commit()
    assert leaving.result() == [(False,)]
    two.commit()
    state = kernel.value("select seapost.retention_examine_v1(%s::int, 1000)", run_id)
    assert (state, kernel.value("select stay_counts from seapost.retention_run where run_id = %s", run_id)) == stays
    assert kernel.count("event") == 4


@pytest.mark.req("NEG-49", "RET-09")
def test_a_delivery_that_is_being_settled_is_not_cut_in_two(
    kernel: Kernel, clock: Clock, each_guard_database: TestDatabase, sessions: SessionFactory
) -> None:
    """The exchange gives way to a settle that has not committed; afterwards the event has all its facts."""
    [waiting] = old_events.envelopes(clock.now, 1)
    kernel.append(waiting)
    run_id = _examined_beside(kernel, clock, waiting)
    claim = kernel.claim_one()
    one, two = sessions(each_guard_database)
    assert one.call(lambda connection: Kernel(connection).acknowledge(claim)) == []
    with pytest.raises(psycopg.errors.LockNotAvailable):
        two.execute(LEAVE, (run_id,))
    two.rollback()
    one.commit()
    assert two.execute(LEAVE, (run_id,)) == [(True,)]
    two.commit()
    event_id = builders.event_id_of(waiting)
    assert kernel.rows("select event_id from seapost.event") == [(event_id,)]
    assert kernel.published_at(event_id) is not None


def _examined_beside(kernel: Kernel, clock: Clock, waiting: bytes) -> int:
    """An examined removal whose partition holds one event more, that is not delivered yet."""
    claim = kernel.claim_one()
    run_id = _examined(kernel, clock, 4)
    assert claim.fence.event_id == builders.event_id_of(waiting)
    assert kernel.retry(claim) == []
    return run_id


@pytest.mark.scenario
@pytest.mark.req("F68", "F71", "RET-09")
def test_ordinary_work_goes_on_while_partitions_come_and_go(database: TestDatabase, lean_kernel: Kernel) -> None:
    """Producers and dispatchers, none of whom waits a second for a lock, lose nothing and double nothing."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    for _ in range(3):
        old = old_events.delivered(kernel, clock, 200)
        old_events.split(kernel)
        old_events.archive(kernel, old)
        clock.advance(old_events.OLD.total_seconds())
    clock.advance(old_events.OLD.total_seconds())
    over = Event()

    def session() -> Kernel:
        connection = database.connect(autocommit=True)
        connection.execute("set lock_timeout = '1s'")
        return Kernel(connection)

    def produce() -> int:
        worker, count = session(), 0
        while not over.is_set():
            worker.append(*old_events.envelopes(clock.now, 3, SHIPPED))
            count += 3
        return count

    def deliver(destination: str) -> Callable[[], int]:
        def work() -> int:
            worker, count = session(), 0
            while not over.is_set():
                if claims := worker.claim(destination, limit=20):
                    assert worker.acknowledge(*claims) == []
                    count += len(claims)
            return count

        return work

    with ThreadPoolExecutor(4) as threads:
        producer = threads.submit(produce)
        consumers = [threads.submit(deliver(name)) for name in (BILLING, SEARCH)]
        try:
            work = Retention(database.connect("keeper", autocommit=True), actor="tester")
            work.extend()
            left = list[int]()
            while (removal := work.remove("event")) is not None:
                left.append(removal.left)
        finally:
            over.set()
        appended = producer.result(30)
        delivered = [consumer.result(30) for consumer in consumers]
    assert sum(left) == 600
    old_events.settle(kernel)
    assert kernel.count("event") == kernel.count("publication") == appended > 0
    assert min(delivered) > 0
    assert kernel.count("delivery_acknowledgement") == 2 * appended
