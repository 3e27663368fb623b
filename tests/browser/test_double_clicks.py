"""A double click on any action of Seapost's or Orbit's console does it once, and the page says what was done."""

import pytest

from orbit import console as orbit
from seapost.console import Access, create_console
from seapost.console.serving import serving_in_background
from seapost.runtime import Operator
from tests.kit.console import place, route

expect = pytest.importorskip("playwright.async_api").expect
pytestmark = pytest.mark.scenario


@pytest.fixture
def press(page, double_click):
    """Double-clicks a button or link, and checks the answer if there is one."""

    async def pressed(name, answer=None, *, reason=None, role="button"):
        if reason:
            await page.get_by_label(reason).fill("incident 7")
        await double_click(page.get_by_role(role, name=name))
        if answer:
            await expect(page.get_by_role("status")).to_have_text(answer)

    return pressed


@pytest.mark.req("RTY-06", "RTY-07")
async def test_seaposts_actions(database, lean_kernel, page, press):
    """Pause, Resume, Retry and Retire."""
    route(database, "billing")
    for key in range(5):
        place(database, str(key), note=f"invoice {key}")
    lean_kernel.quarantine(*lean_kernel.claim("billing"))
    access = Access(actor="ada", actions=True, payloads=True)
    with serving_in_background(create_console(database.dsn, access=access)) as link:
        await page.goto(f"{link}&next=/destinations/billing")
        await press("Pause", "Paused. Running deliveries will finish.")
        await press("Resume", "Resumed.")
        await press("Retry…", role="link")
        await press("Retry 5 deliveries", "5 of 5 queued for another attempt.")
        await press("Retire…")
        await press("Retire 5 deliveries", "5 of 5 retired.", reason="Reason")
    assert lean_kernel.rows("select status from seapost.outbox_deliveries") == [("retired",)] * 5
    audited = [one.action for one in (await Operator(database.dsn).audit_log()).items if one.actor == "ada"]
    counts = [sum(word in action for action in audited) for word in ("pause", "resume", "redelivery.start")]
    assert counts == [1, 1, 2]


@pytest.mark.req("orbit:OPS-08")
async def test_orbits_actions(orbit_database, orbit_scene, page, press):
    """Retry deliveries, Resolve, the three kinds of rerun, and Cancel."""
    scene, subscription = orbit_scene, orbit_scene.subscribe(max_attempts=1)
    failure = '{"error":"KeyError","message":"vat_id"}'
    resolved, single, ticked, *_ = (
        scene.result(failure, outcome="failed", effect="unknown")["task_id"] for _ in "12345"
    )
    for one in scene.lease(subscription).leases:
        scene.age_lease(one.delivery_id)
    scene.lease(subscription)
    console = orbit.create_console(
        orbit_database.dsn, access=Access(actions=True, payloads=True), role="orbit_operator"
    )
    with serving_in_background(console) as link:
        await page.goto(f"{link}&next=/subscriptions/{subscription}")
        await press("Retry deliveries…")
        await press("Retry 5 deliveries", "Queued 5 of 5 deliveries.", reason="Reason")
        await page.goto(f"{link}&next=/task?id={resolved}")
        await press("Resolve task…", role="link")
        await page.get_by_label("Outcome").select_option("succeeded")
        await press("Resolve task", reason="Reason")
        await expect(page.get_by_role("alert")).to_contain_text("result: must be given")
        await page.get_by_label("Result as JSON").fill("null")
        await press("Resolve task", "The task was resolved as succeeded.")
        await page.goto(f"{link}&next=/task?id={single}")
        await press("Rerun task", "The rerun was requested.", reason="What was fixed")
        await press("Cancel task…", role="link")
        await press("Cancel task", "The cancellation was recorded.", reason="Reason")
        await page.goto(f"{link}&next=/tasks")
        await page.get_by_label(f"Select {ticked}").check()
        await press("Rerun selected", "Queued 1 of 1 tasks.", reason="Reason")
        await press("Rerun all 3", role="link")
        await expect(page.get_by_role("main")).to_contain_text("Left out 1 cancelled")
        await press("Rerun 2 tasks", "Queued 2 of 2 tasks.", reason="Reason")
    states = [state for (state,) in scene.rows("select state from orbit.tasks order by created_at")]
    assert states == ["succeeded", "needs_review", "queued", "queued", "queued"]
    audited = dict(scene.rows("select action, count(*) from orbit.audit_log group by 1"))
    assert [audited[name] for name in ("task.rerun", "task.cancelled", "event.delivery.retried")] == [4, 1, 5]
