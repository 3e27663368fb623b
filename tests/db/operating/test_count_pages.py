"""Counting a backlog by task reads its pages, and not several for each job."""

import random
from datetime import timedelta

import pytest

from seapost import Queue, append_many, prepare
from seapost.runtime import apply_routes
from tests.kit import old_events
from tests.kit.eventually import eventually
from tests.kit.planners import pages_of

pytestmark = pytest.mark.req("F83")
JOBS = 2_000
COUNTS = "select * from seapost.delivery_counts_v1('queue-counted', '{pending,scheduled,blocked}', 100000)"
POSTPONE = """
select count(*) from (
    select array_agg(event_id) as ids, array_agg(attempt_id) as attempts, array_agg(token) as tokens,
        array[count(*)::int] as size
    from seapost.delivery_claim_v5('queue-counted', 1000, 'worker', '1 minute')) as c
cross join seapost.delivery_retry_v3('queue-counted', ids, attempts, tokens, array_fill(interval '1 day', size),
    array_fill(text 'deferred', size), array_fill(%s::text, size), array_fill(%s, size), array_fill(false, size),
    null, null, null)"""


@pytest.mark.parametrize("state", ["pending", "scheduled"])
def test_the_counts_are_exact_and_cheap(database, lean_kernel, state):
    """Also among partitions, and if the due times are in another order than the rows."""
    queue, rng = Queue("counted"), random.Random(1)

    @queue.task(name="export")
    def export(number: int) -> None: ...

    @queue.task(name="mail")
    def mail(number: int) -> None: ...

    apply_routes(queue, database.dsn)
    old_events.split(lean_kernel)
    delays = [timedelta(days=1 + rng.random()) if state == "scheduled" else None for _ in range(JOBS)]
    events = [prepare((mail if n % 4 else export).event(n), not_before=delay) for n, delay in enumerate(delays)]
    with database.connect() as connection:
        append_many(connection, events)
    lean_kernel.run("analyze seapost.event, seapost.delivery_ready")
    counted = {(row[0], row[2]): row[3] for row in lean_kernel.rows(COUNTS)}
    assert counted == {(state, "export"): JOBS / 4, (state, "mail"): JOBS * 3 / 4}
    if lean_kernel.connection.info.server_version >= 170_000:  # earlier ones descend the index for each ID of an array
        # Another database's migration can empty this session's caches, which adds the pages of the catalog.
        pages = min(pages_of(lean_kernel, lambda kernel: kernel.rows(COUNTS))[0] for _ in range(4))
        # Until a vacuum, the due time of each scheduled job costs a visit of its row.
        assert pages < JOBS * (1.5 if state == "scheduled" else 0.5)


@pytest.mark.req("TSK-32")
@pytest.mark.parametrize(("reference", "state"), [("was_snoozed", "pending"), ("unreachable", "retrying")])
def test_jobs_that_snooze_or_back_off_are_counted_without_their_history(database, lean_kernel, reference, state):
    """A provider's outage can postpone a whole backlog."""
    queue = Queue("counted")

    @queue.task(name="poll")
    def poll(number: int) -> None: ...

    apply_routes(queue, database.dsn)
    with database.connect() as connection:
        append_many(connection, [poll.event(number) for number in range(JOBS)])
    for _ in range(JOBS // 1_000):
        assert lean_kernel.value(POSTPONE, reference, state == "retrying") == 0
    counts = "select state, deliveries from seapost.delivery_counts_v1('queue-counted', '{pending,retrying}', 100000)"
    assert lean_kernel.rows(counts) == [(state, JOBS)]
    if lean_kernel.connection.info.server_version >= 170_000:  # as above
        pages = min(pages_of(lean_kernel, lambda kernel: kernel.rows(counts))[0] for _ in range(4))
        assert pages < 3 * JOBS  # until a vacuum, each job also has a dead row


def test_jobs_of_many_limit_keys_cost_no_page_each(database, lean_kernel):
    """In the order of their keys, neighbouring jobs are on different pages."""
    queue = Queue("counted")

    @queue.task(limit=1, per="account")
    def synchronize(account: int) -> None: ...

    apply_routes(queue, database.dsn)
    with database.connect() as connection:
        append_many(connection, [synchronize.event(number % 20) for number in range(JOBS)])
    held = "select blocked from seapost.destination_held('queue-counted')"
    assert lean_kernel.value(held) == 0
    lean_kernel.run("update seapost.delivery_ready set blocked = true, revision = 1")
    assert lean_kernel.value(held) == JOBS

    def is_cheap():
        lean_kernel.run("vacuum analyze seapost.delivery_ready")  # older transactions can keep a page from it
        assert lean_kernel.value(held) == JOBS
        return pages_of(lean_kernel, lambda kernel: kernel.rows(held))[0] < JOBS / 4

    eventually(is_cheap, what="a count by pages", deadline_seconds=90)
