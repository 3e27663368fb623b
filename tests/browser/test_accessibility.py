"""axe-core finds nothing serious in the three consoles, and no page is wider than the screen."""

import asyncio
from urllib.parse import quote

import pytest

import seapost
from orbit.console import create_console as orbit_console
from packages.oceanway.tests.api.conftest import api, client, http, tenant  # noqa: F401 - fixtures
from packages.oceanway.tests.api.test_console_books import console  # noqa: F401 - a fixture
from packages.oceanway.tests.api.test_console_books import stage as stage_books
from packages.orbit.tests.e2e.test_incidents import failing
from seapost.console import Access, create_console
from seapost.console.serving import serving_in_background
from seapost.testing import run_until_idle_async
from tests.db.console.test_incident_table import stage
from tests.db.console.test_job_lists import enqueue, refuse
from tests.kit.console import TOKEN
from tests.kit.documents import ROOT

AXE = ROOT / "build/axe/node_modules/axe-core/axe.min.js"
FINDINGS = """async () => (await axe.run({resultTypes: ["violations"]})).violations
    .filter(one => ["serious", "critical"].includes(one.impact))
    .map(one => `${one.id}: ${one.nodes[0].html}`)"""
WIDTH = 'Math.max(...[...document.querySelectorAll("html, .scroll")].map(one => one.scrollWidth))'
DESKTOP, PHONE = {"width": 1360, "height": 900}, {"width": 360, "height": 740}
ACCESS = Access(token=TOKEN, actions=True, payloads=True)

pytestmark = [
    pytest.mark.req("SEC-18"),
    pytest.mark.skipif(not AXE.exists(), reason="axe-core is not installed; run `make test-browser`"),
]


async def check(page, url, paths):
    """On a desktop in the light theme, and on a phone, where table rows wrap, in the dark one."""
    await page.add_init_script(path=AXE)
    await page.goto(f"{url}login?token={TOKEN}")
    found = {}
    for size, theme in ((PHONE, "dark"), (DESKTOP, "light")):
        await page.set_viewport_size(size)
        await page.emulate_media(color_scheme=theme)
        for path in paths:
            assert (await page.goto(url + path)).status == 200, path
            found[theme, path] = await page.evaluate(FINDINGS)
            if await page.evaluate(WIDTH) > size["width"]:
                found[theme, path].append("wider than the screen")
    assert not {place: findings for place, findings in found.items() if findings}


async def test_seapost_and_an_overview_that_fits(database, lean_kernel, page):
    """These pages use every component of the shared shell."""
    event_id = await stage(database, lean_kernel)
    paths = ("destinations/failing", "deliveries?destination=failing", f"events/{event_id}?payload=1", "")
    with serving_in_background(create_console(database.dsn, access=ACCESS)) as url:
        await check(page, url, paths)
        assert await page.evaluate("document.documentElement.scrollHeight") < 1_200  # 13 destinations, 9 in trouble


async def test_seaposts_tasks(database, page):
    """With a long name, a failed scheduled run and a job that can be cancelled."""
    jobs = seapost.Queue()
    send = jobs.task(name="shop.billing.tasks.send_the_monthly_invoice_to_each_customer")(lambda: None)
    jobs.task(name="nightly", cron="0 3 * * *")(refuse)
    database.route(jobs)
    enqueue(database, send)
    await run_until_idle_async(database, jobs, advance="tick")
    [job] = enqueue(database, send)
    with serving_in_background(create_console(database.dsn, access=ACCESS)) as url:
        await check(page, url, ("", f"events/{job}", f"events/{job}/cancel"))


async def test_orbit(orbit_database, orbit_scene, page):
    """Every page, with a failing subscription and a task to resolve."""
    subscription = orbit_scene.subscribe("invoices")
    task = orbit_scene.result('{"error": "gateway timeout"}', outcome="failed", effect="unknown")["task_id"]
    orbit_scene.results(3)
    failing(orbit_scene, subscription)
    queue = orbit_scene.value("select queue_id from orbit.tasks where task_id = %s", task)
    paths = ("", f"queues/{queue}", "tasks?state=needs_review", f"task?id={task}", "subscriptions")
    with serving_in_background(orbit_console(orbit_database.dsn, access=ACCESS, role="orbit_operator")) as url:
        await check(page, url, (*paths, f"subscriptions/{subscription}", "queues"))
        assert await page.get_by_text("awaiting review").count() == 1  # not idle


async def test_oceanway(api, client, http, tenant, console, page):  # noqa: F811 - fixtures
    """Every page, with a closed month, an import and billed calls."""
    await asyncio.to_thread(stage_books, api, client)
    client.admit("acme", "mini", reserve="0.1", run_id="unbilled")
    review = {"cause": "unpriced", "detail": "usage.images: has no price", "usage": {"input_tokens": 9, "images": 1}}
    http.post("/v1/runs/unbilled/review", json=review).raise_for_status()
    prefix = quote(f"ow.api/{tenant}|")
    paths = ["", "accounts", f"runs?id={prefix}a", f"prices?tenant={tenant}", f"imports?tenant={tenant}"]
    paths += [f"account{name}?id={prefix}acme" for name in ("", "/calls", "/statement", "/payments")]
    paths += [f"runs?id={prefix}unbilled", f"reviews/one?call={prefix}unbilled&usage=output_tokens%3D5", "reviews/bulk"]
    with serving_in_background(console(ACCESS)) as url:
        await check(page, url, (*paths, "stuck", "reviews", "cases"))
