"""Every link of Orbit's console leads to a page, for each audience, after a day of ordinary work."""

import pytest

from orbit import sdk
from orbit.console import create_console
from packages.orbit.tests.kit.scene import QUEUE
from seapost.console import Access
from tests.kit.html_pages import crawl, mounted

pytestmark = [pytest.mark.scenario, pytest.mark.req("orbit:OPS-08")]


def _work(task):
    if task.input == "private-declined":
        raise sdk.TaskFailed("private-reason")
    return {"private-ann": "private-report"}[task.input]


async def test_no_link_fails_and_payloads_need_their_permission(orbit_database, orbit_scene, orbit_server):
    """Tasks have succeeded, failed, been rerun, or need review, and a subscriber has not acknowledged its results."""
    login, subscription = (orbit_server.base_url, orbit_scene.owner.token), orbit_scene.subscribe()
    runner = sdk.TaskRunner(*login, poll_seconds=0.02, tasks_max=4, error_details=True)
    runner.task(QUEUE)(_work)
    with sdk.TaskClient(*login) as client, sdk.ManagementClient(*login) as management:
        client.submit_many(sdk.NewTask(QUEUE, f"private-{name}") for name in ("ann", "declined", "bob", "eve"))
        await runner.run_async()
        tasks = list(management.iter_tasks())
        management.rerun_tasks([one for one in tasks if one.state == "needs_review"][:1], reason="private-fix")
    orbit_scene.lease(subscription)
    for actions, payloads in ((False, False), (True, False), (False, True), (True, True)):
        role = "orbit_operator" if actions or payloads else "orbit_auditor"
        console = create_console(orbit_database.dsn, access=Access(actions=actions, payloads=payloads), role=role)
        async with mounted(console) as browser:
            pages = await crawl(browser)
        assert {f"http://127.0.0.1/ops/task?id={one.task_id}" for one in tasks} <= {*pages}
        assert any("private-" in text for text in pages.values()) == payloads
        assert any("/preview" in url for url in pages) == actions
        assert (
            any(
                "Attempt 1 failed" in text and "Rerun</strong>" in text and "KeyError" in text
                for text in pages.values()
            )
            == payloads
        )
