"""Orbit answers no request, first or repeated, while the synchronous standby lacks what it wrote."""

from contextlib import closing

import pytest
from psycopg.errors import TransactionResolutionUnknown

from examples.orbit.inbox_store import PostgresStore
from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.tasks.fence import CommitMode
from packages.orbit.tests.db.test_task_service import _desk
from packages.orbit.tests.e2e.test_receiving_examples import _event
from tests.kit.standby import absent_standby


@pytest.mark.req("orbit:JRN-17")
@pytest.mark.parametrize("mode", list(CommitMode))
async def test_no_answer_before_the_standby(orbit_database, mode):
    """The caller is told to retry, and gets the stored answer once commits are confirmed again."""
    async with _desk(orbit_database, mode) as desk:
        await desk.submit()
        (attempt,) = await desk.claim()
        queued, key = await desk.submit(), desk.key()
        requests = [
            lambda: desk.confirm(attempt),
            lambda: desk.tasks.submit(desk.token, queue="billing", input_json="{}", **key),
            lambda: desk.tasks.cancel(desk.token, task_id=queued, expected_revision=1, **key),
        ]
        with absent_standby(orbit_database.dsn):
            for request in requests * 2:
                with pytest.raises(OrbitError) as refused:
                    await request()
                assert refused.value.code is ErrorCode.SERVICE_NOT_READY
        assert [(await request()).replayed for request in requests] == [True, True, True]


@pytest.mark.req("orbit:EXM-03")
def test_the_example_inbox_accepts_no_duplicate_before_the_standby(empty_database):
    """Its handler fails, so the SDK sends no ACK."""
    event = _event(1, revision=2, state="succeeded")
    with closing(PostgresStore(empty_database.dsn)) as store:
        with absent_standby(empty_database.dsn):
            for _ in range(2):
                with pytest.raises(TransactionResolutionUnknown):
                    store.apply(event)
        assert store.apply(event) is False
