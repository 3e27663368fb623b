"""An operator follows an Orbit incident in Chromium."""

import asyncio
import re
from urllib.parse import urljoin

import pytest

from orbit.console import create_console
from orbit.sdk import AsyncEventConsumer, TaskFailed, TaskRunner
from packages.orbit.tests.kit.scene import QUEUE
from seapost.console import Access
from seapost.console.serving import serving_in_background
from tests.kit.eventually import eventually

expect = pytest.importorskip("playwright.async_api").expect


@pytest.mark.req("orbit:OPS-06", "orbit:OPS-08")
async def test_a_stalled_subscription_leads_to_its_cause(page, orbit_database, orbit_scene, orbit_server):
    """A handler fails on one result, which fills the window. Two clicks reach the task, which is then resolved."""
    scene = orbit_scene
    subscription = scene.subscribe("invoices", max_pending=1, max_attempts=1)
    task = scene.result('{"error": "gateway timeout"}', outcome="failed", effect="unknown")["task_id"]
    scene.results(4)
    scene.subscribe("healthy", from_sequence=scene.head())

    async def handle(_event):
        raise KeyError("total")

    consumer = AsyncEventConsumer(orbit_server.base_url, scene.owner.token, subscription, handle)
    running = asyncio.create_task(consumer.run())
    try:
        exhausted = "select count(*) from orbit.event_deliveries where state = 'EXPIRED'"
        await asyncio.to_thread(eventually, lambda: scene.value(exhausted), deadline_seconds=90)
    finally:
        await consumer.stop()
        await running

    console = create_console(orbit_database.dsn, access=Access(actions=True, payloads=True), role="orbit_operator")
    with serving_in_background(console) as link:
        await page.goto(link)
        main = page.get_by_role("main")
        await expect(main).to_contain_text("Stalled subscriptions 1 of 2")
        await page.get_by_role("link", name="invoices").click()
        await expect(main).to_contain_text("The window is full, and 1 delivery has no attempts left. Fix the consumer")
        await expect(main).to_contain_text("Lag 4")
        await page.get_by_role("link", name=task).click()
        await expect(main).to_contain_text("gateway timeout")

        await page.get_by_role("link", name="Resolve task").click()
        await page.get_by_label("Outcome").select_option("failed")
        await page.get_by_label("Reason").fill("no payment was made")
        await page.keyboard.press("Enter")
        await expect(page.get_by_role("status")).to_have_text("The task was resolved as failed.")
    assert scene.value("select state from orbit.tasks where task_id = %s", task) == "failed"


@pytest.mark.req("orbit:TSK-22")
async def test_parked_tasks_are_rerun_from_the_list(page, orbit_database, orbit_scene):
    """The list names the cause, and Enter reruns only the ticked task."""
    ticked, other = (orbit_scene.result('"KeyError"', outcome="failed", effect="unknown")["task_id"] for _ in range(2))
    console = create_console(orbit_database.dsn, access=Access(actions=True, payloads=True), role="orbit_operator")
    with serving_in_background(console) as link:
        await page.goto(link)
        await page.get_by_role("link", name="See all").click()
        await expect(page.get_by_role("row").filter(has_text=ticked)).to_contain_text("KeyError")
        await page.get_by_label(f"Select {ticked}").check()
        await page.get_by_label("Reason").fill("handler fixed")
        await page.keyboard.press("Enter")
        await expect(page.get_by_role("status")).to_have_text("Queued 1 of 1 tasks.")
        assert orbit_scene.value("select task_id from orbit.tasks where state = 'needs_review'") == other
        await page.get_by_role("link", name="Rerun all").click()
        await expect(page.get_by_role("heading", level=1)).to_have_text("Rerun 1 task?")
        await page.get_by_label("Reason").fill("the rest too")
        await page.get_by_role("button", name="Rerun 1 task").click()
        await expect(page.get_by_role("main")).to_contain_text("No tasks in this state")


@pytest.mark.req("orbit:OPS-08")
async def test_a_rerun_that_fails_again_shows_only_its_present_state(page, orbit_database, orbit_scene):
    """The page refreshes by itself, and no notice contradicts it."""
    scene = orbit_scene
    task = scene.result('"no stock"', outcome="failed")["task_id"]
    console = create_console(orbit_database.dsn, access=Access(actions=True, payloads=True), role="orbit_operator")
    with serving_in_background(console) as link:
        await page.goto(link)
        await page.goto(urljoin(link, f"/task?id={task}"))
        await page.get_by_label("What was fixed").fill("restocked")
        await page.get_by_role("button", name="Rerun task").click()
        await expect(page.get_by_role("heading", level=1)).to_have_text("Task queued")
        scene.confirm(scene.claim()[0], '"still no stock"', outcome="failed")
        await expect(page.get_by_role("heading", level=1)).to_have_text("Task failed")
        await expect(page.locator(".failure")).to_have_text('"still no stock"')
        await expect(page.get_by_role("main")).not_to_contain_text("queued")
    assert scene.value("select state from orbit.tasks where task_id = %s", task) == "failed"


@pytest.mark.req("orbit:OPS-08")
async def test_a_failed_task_shows_its_cause(page, orbit_database, orbit_scene, orbit_server):
    """Only an exception that the worker has logged gets advice about a traceback. A mistyped filter says so."""
    cases = [
        (TaskFailed({"error": "card_declined"}), "card_declined", False),
        (TaskFailed("no such order", effect="unknown"), "no such order", False),
        (TaskFailed(), "It gave no reason.", False),
        (KeyError("total"), "KeyError", True),
    ]

    def handle(task):
        raise cases[task.input][0]

    tasks = [orbit_scene.submit(str(number)) for number in range(len(cases))]
    runner = TaskRunner(orbit_server.base_url, orbit_scene.owner.token, tasks_max=len(cases))
    runner.task(QUEUE)(handle)
    await runner.run_async()
    console = create_console(orbit_database.dsn, access=Access(actions=True, payloads=True), role="orbit_operator")
    with serving_in_background(console) as link:
        await page.goto(link)
        main, banner = page.get_by_role("main"), page.locator("#page .banner:not([role])").first
        for task, (_, cause, has_traceback) in zip(tasks, cases, strict=True):
            await page.goto(urljoin(link, f"/task?id={task}"))
            await expect(banner).to_contain_text(cause)
            text = await main.inner_text()
            assert ("traceback" in text, "error_details" in text) == (has_traceback, has_traceback), text
        await page.get_by_role("link", name="Resolve task").click()
        await page.get_by_label("Outcome").select_option("failed")
        await page.get_by_label("Reason").fill("nothing was shipped")
        await page.keyboard.press("Enter")
        await expect(banner).to_contain_text(re.compile("KeyError.*resolved as failed.*nothing was shipped", re.DOTALL))
        await expect(main).not_to_contain_text("traceback")
        await page.goto(urljoin(link, "/tasks?state=failed&application=shpo"))
        await expect(main).to_contain_text("No application is named “shpo”")
    states = [orbit_scene.value("select state from orbit.tasks where task_id = %s", task) for task in tasks]
    assert states == ["failed", "needs_review", "failed", "failed"]
