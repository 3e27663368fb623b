"""A page in the system's Chromium. A CSP violation, script error or external request fails the test."""

import asyncio
import os
import shutil
from urllib.parse import urlsplit

import pytest

WAIT_MILLISECONDS = 60_000
OFFLINE = [
    "--disable-background-networking",
    "--disable-component-update",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]
REPORT_VIOLATIONS = "addEventListener('securitypolicyviolation', e => reportFault(`CSP: ${e.violatedDirective}`))"
IS_COVERED = """() => [...document.querySelectorAll("a, button, input")].every((control) => {
  const {x, y, width, height} = control.getBoundingClientRect();
  return !control.contains(document.elementFromPoint(x + width / 2, y + height / 2));
})"""


@pytest.fixture
async def page():
    """A page of Playwright's async API. The sync API would keep an event loop running under later tests."""
    api = pytest.importorskip("playwright.async_api")
    program = shutil.which("chromium") or shutil.which("chromium-browser")
    if program is None:
        pytest.skip("chromium is not on PATH")
    faults = []

    def check(request):
        if not request.url.startswith(("data:", "file:")) and urlsplit(request.url).hostname != "127.0.0.1":
            faults.append(f"external request: {request.url}")

    api.expect.set_options(timeout=WAIT_MILLISECONDS)
    async with (
        api.async_playwright() as playwright,
        await playwright.chromium.launch(executable_path=program, args=OFFLINE) as browser,
    ):
        opened = await browser.new_page(viewport={"width": 1360, "height": 900})
        opened.set_default_timeout(WAIT_MILLISECONDS)
        opened.on("request", check)
        opened.on("pageerror", lambda error: faults.append(f"script error: {error}"))
        await opened.expose_function("reportFault", lambda fault: faults.append(str(fault)))
        await opened.add_init_script(REPORT_VIOLATIONS)
        yield opened
    assert not faults


@pytest.fixture(params=["with latency", *(["at once", "onto the next page"] if os.environ.get("FULL") else [])])
def double_click(request, page):
    """Clicks twice at a button's place, and returns when the page that results has loaded.

    The clicks are 0 or 200 ms apart. With latency, the server has acted on the first when the second comes, but the
    browser has no answer. In the last case the next page has loaded, and a button of it lies under the second click.
    """

    async def click(button):
        await button.click(trial=True)
        box, session = await button.bounding_box(), await page.context.new_cdp_session(page)
        place = {"x": box["x"] + box["width"] / 2, "y": box["y"] + box["height"] / 2}
        conditions = {"offline": False, "downloadThroughput": -1, "uploadThroughput": -1}
        await session.send("Network.enable")
        await session.send("Network.emulateNetworkConditions", conditions | {"latency": 400 * ("lat" in request.param)})
        is_late = request.param == "onto the next page"
        if is_late:  # a busy machine must not outlast the page's protection
            await session.send("Animation.setPlaybackRate", {"playbackRate": 0.02})
        async with page.expect_event("load"):
            await page.mouse.click(**place)
            if not is_late:
                await asyncio.sleep(0.2 * ("lat" in request.param))
                await page.mouse.click(**place)
        if is_late:
            assert await page.evaluate(IS_COVERED), "a second click can reach the next page"
            await page.mouse.click(**place)
            await session.send("Animation.setPlaybackRate", {"playbackRate": 1})
        await session.detach()

    return click
