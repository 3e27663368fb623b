"""A job that a web request starts ends with the request."""

import pytest

from seapost.console import Access, create_console
from seapost.runtime import Operator, RedeliveryOptions, Selection
from seapost.runtime.operator import brief_jobs
from tests.kit.clock import Clock
from tests.kit.console import TOKEN, client, fields, place, route

pytestmark = pytest.mark.req("RTY-07")


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(("action", "done"), [("retry", "queued"), ("retire", "retired")])
async def test_the_console_stops_in_time_and_says_how_many_are_left(database, lean_kernel, monkeypatch, action, done):
    """Repeating the action takes the rest. A job whose request died is cancelled, and an operator's own is not."""
    route(database, "billing")
    clock, jobs = Clock(lean_kernel.connection), Operator(database.dsn).redelivery
    for key in range(4):
        place(database, str(key))
    leased, *others = lean_kernel.claim("billing")
    lean_kernel.quarantine(*others)
    waits = await jobs.preview("retire", Selection(destination="billing", event_ids=[leased.fence.event_id]))
    for key in ("admin-died", "by-hand"):
        await jobs.run(waits, key=key, case="C-0", options=RedeliveryOptions(wait_seconds=0))
    clock.advance(11 * 60)
    monkeypatch.setattr("seapost.runtime.operator.changes.WORK_SECONDS", 0)
    monkeypatch.setattr(brief_jobs, "_OPTIONS", RedeliveryOptions(batch_size=2))
    browser = client(create_console(database.dsn, access=Access(token=TOKEN, actor="ada", actions=True)))

    async def submit():
        query = {"destination": "billing", "action": action, "state": "quarantined"}
        form = fields(await browser.get("/deliveries/preview", params=query)) | {"case": "C-1"}
        return (await browser.post("/deliveries/action", data=form, follow_redirects=True)).text

    first = await submit()
    assert f"2 of 3 {done}" in first
    assert "Repeat the action for the 1 left" in first
    clock.advance(1)
    assert f"1 of 1 {done}" in await submit()
    states = sorted((one.idempotency_key.partition("-")[0], one.state) for one in await jobs.jobs())
    assert states == [("admin", "cancelled"), ("by", "running"), ("console", "cancelled"), ("console", "finished")]
