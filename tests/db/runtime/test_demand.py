"""Work waits in PostgreSQL until a worker has a place for it, at the default settings."""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager
from types import SimpleNamespace
from uuid import UUID

import pytest

import seapost
from seapost import runtime
from seapost.runtime.keys import ensure_pair
from tests.kit.eventually import eventually_async
from tests.kit.serving import serving

pytestmark = pytest.mark.req("CLM-01", "DLV-21")


class Export(seapost.Event, type="export.asked@1", producer="shop"):
    """A job that runs until the test ends it."""

    number: int


class Reset(seapost.Event, type="reset.asked@1", producer="shop"):
    """A password mail."""


@asynccontextmanager
async def jobs(database, folder, transport="in process", **options):
    """Each worker runs two exports at a time, and each release of `ends` ends one."""
    seen = SimpleNamespace(exports=[], mails=[], ends=asyncio.Semaphore(0))
    application = seapost.Application("shop")
    for event in (Export, Reset):
        application.route(event, seapost.Destination("jobs", **options))
    await runtime.apply_routes_async(application, database.dsn)
    ensure_pair(folder / "key.pem", folder / "key.pub")
    values = {
        "database": {"dsn": database.dsn},
        "workload": {"private_key_file": folder / "key.pem"},
        "receiver": {"public_key_files": [folder / "key.pub"]},
    }
    admin = database.connect(autocommit=True)

    async def export(event, received):
        seen.exports.append((event.number, received.attempt_number))
        await seen.ends.acquire()

    async def mail(event):
        seen.mails.append(event)

    async def start_worker():
        inbox, settings = seapost.Inbox("jobs"), runtime.load_settings(values)
        inbox.effect(Export, concurrency=2)(export)
        inbox.effect(Reset)(mail)
        if transport == "http":
            url = await stack.enter_async_context(serving(runtime.Receiver(inbox, settings=settings)))
            remote = {"destinations": {"jobs": {"url": url, "allow_networks": ["127.0.0.1"]}}}
            await stack.enter_async_context(runtime.Worker(settings=runtime.load_settings(values | remote)))
        else:
            await stack.enter_async_context(runtime.Worker(inbox, settings=settings))
        stack.callback(lambda: [seen.ends.release() for _ in range(10_000)])

    def append(events, tenant="acme"):
        with admin.transaction():
            seapost.append_many(admin, [seapost.prepare(event, tenant=tenant) for event in events])

    async def only_running(number, started):
        def is_settled():
            return len(seen.exports) == started and seen.count("delivery_lease") == number

        await eventually_async(is_settled, what=f"{number} leases")

    seen.start_worker, seen.append, seen.only_running = start_worker, append, only_running
    seen.count = lambda table: admin.execute(f"select count(*) from seapost.{table}").fetchone()[0]  # noqa: S608
    async with AsyncExitStack() as stack:
        yield seen


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("transport", ["in process", "http"])
async def test_a_worker_that_joins_takes_the_oldest_waiting_jobs(database, tmp_path, transport):
    """Those that the first worker gave back are pending, keep their places, and start as attempt 1."""
    async with jobs(database, tmp_path, transport) as seen:
        seen.append(Export(number=number) for number in range(100))
        await seen.start_worker()
        await seen.only_running(2, started=2)
        assert seen.count("delivery_attempt_start") <= 9
        listed = "delivery_list_v3('jobs', '{pending}', null, null, null, null, null, false, '%s', 1000, 100)"
        await eventually_async(lambda: seen.count(listed % UUID(int=0)) == 98)
        await seen.start_worker()
        await seen.only_running(4, started=4)
        assert sorted(seen.exports) == [(0, 1), (1, 1), (2, 1), (3, 1)]


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize("options", [{}, {"fair_lanes": 4}, {"tenant_concurrency": 100}], ids=str)
async def test_a_mail_passes_the_backlog_of_a_full_function(database, tmp_path, options):
    """The backlog is longer than all batches together."""
    async with jobs(database, tmp_path, **options) as seen:
        seen.append(Export(number=number) for number in range(2_500))
        await seen.start_worker()
        await eventually_async(lambda: len(seen.exports) == 2)
        seen.append([Reset()])
        await eventually_async(lambda: seen.mails, what="the mail")
        assert seen.count("delivery_attempt_start") <= 12


@pytest.mark.scenario(cases=1)
@pytest.mark.req("F23")
@pytest.mark.parametrize("options", [{"fair_lanes": 256}, {"tenant_concurrency": 100}], ids=str)
async def test_a_tenant_whose_job_found_no_place_keeps_its_turn(database, tmp_path, options):
    """Each start is followed by one claim in vain, which would otherwise always be the same tenant's."""
    async with jobs(database, tmp_path, "http", **options) as seen:
        for number, tenant in enumerate(["acme", "zenith"]):
            seen.append([Export(number=number)] * 20, tenant)
        await seen.start_worker()
        await seen.only_running(2, started=2)
        for started in (3, 4):
            returned = seen.count(back := "delivery_attempt_finish where error_code = 'deferred'")
            seen.ends.release()
            await eventually_async(lambda before=returned: seen.count(back) > before)
            await seen.only_running(2, started)
        assert {number for number, _ in seen.exports[2:]} == {0, 1}
