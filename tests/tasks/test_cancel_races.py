"""A job fails while the transaction of its `cancel` is open, as when a view also deletes the job's input."""

import threading
from types import SimpleNamespace

import psycopg
import pytest

import seapost
from seapost.runtime import Worker, load_settings
from tests.kit.backends import backends
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("DLV-33", "TSK-11")


@pytest.fixture
async def start(database):
    """Starts a worker and one job of a resumable task. Once `site.deleted` is set, each attempt fails at once."""
    site = SimpleNamespace(starts=[], failure_tasks=[], deleted=threading.Event())
    site.admin, site.view, jobs = database.connect(autocommit=True), database.connect(), seapost.Queue()

    @jobs.task
    def failed():
        site.failure_tasks.append(jobs.received().event_id)

    def convert():
        site.starts.append(jobs.received().attempt_number)
        site.deleted.wait(60)
        raise FileNotFoundError

    async def ended():
        await eventually_async(lambda: not site.admin.execute("select from seapost.delivery_queue").rowcount)
        return site.task.result(site.admin, site.job).state, len(site.starts), len(site.failure_tasks)

    async def start(**options):
        site.task, site.ended = jobs.task(resumable=True, on_failure=failed, **options)(convert), ended
        database.route(jobs)
        with site.admin.transaction():
            site.job = site.task.enqueue(site.admin)
        await worker.__aenter__()
        await eventually_async(lambda: site.starts)
        return site

    settings = {"database": {"dsn": database.dsn}, "destinations": {"queue-default": {"backoff_max_seconds": 1}}}
    worker = Worker(jobs, settings=load_settings(settings))
    yield start
    site.deleted.set()
    site.view.close()
    await worker.__aexit__()


@pytest.mark.parametrize("attempts", [1, 2])
@pytest.mark.parametrize(("end", "state", "failure_tasks"), [("commit", "cancelled", 0), ("rollback", "failed", 1)])
async def test_the_last_failure_waits_for_an_open_cancel(start, attempts, end, state, failure_tasks):
    """Also if the transaction has lasted through a retry."""
    site = await start(max_attempts=attempts)
    assert site.task.cancel(site.view, site.job)
    site.deleted.set()
    await eventually_async(lambda: backends(site.admin, "wait_event = 'transactionid'"), what="the quarantine")
    getattr(site.view, end)()
    assert await site.ended() == (state, attempts, failure_tasks)


async def test_a_retry_that_was_queued_before_the_commit_does_not_start(start):
    """Not even the lines before `resume` run."""
    site = await start(backoff_seconds=3_600)
    assert site.task.cancel(site.view, site.job)
    site.deleted.set()
    await eventually_async(lambda: site.task.result(site.admin, site.job).state == "waiting")
    site.view.commit()
    site.admin.execute("update seapost.delivery_ready set available_at = now()")
    assert await site.ended() == ("cancelled", 1, 0)


async def test_cancel_does_not_accept_a_job_that_has_failed_since_its_snapshot(start):
    """The transaction still sees it running."""
    site = await start(max_attempts=1)
    site.view.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
    assert site.task.result(site.view, site.job).state == "running"
    site.deleted.set()
    assert await site.ended() == ("failed", 1, 1)
    with pytest.raises(psycopg.errors.SerializationFailure):
        site.task.cancel(site.view, site.job)
