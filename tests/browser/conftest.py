"""A page in the system's Chromium. A CSP violation, script error or external request fails the test."""

from __future__ import annotations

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
