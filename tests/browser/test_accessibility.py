"""axe-core finds nothing on the outbox's pages, which use every component of the shared shell."""

import pytest

from seapost.console import Access, create_console, serving_in_background
from tests.db.console.test_incident_table import stage
from tests.kit.console import TOKEN
from tests.kit.documents import ROOT

AXE = ROOT / "build/axe/node_modules/axe-core/axe.min.js"
FINDINGS = """async () => (await axe.run({resultTypes: ["violations"]})).violations
    .filter(one => ["serious", "critical"].includes(one.impact))
    .map(one => `${one.id}: ${one.nodes[0].html}`)"""
DESKTOP, PHONE = {"width": 1360, "height": 900}, {"width": 360, "height": 740}

pytestmark = [
    pytest.mark.req("SEC-18"),
    pytest.mark.skipif(not AXE.exists(), reason="axe-core is not installed; run `make test-browser`"),
]


async def test_no_serious_findings_and_an_overview_that_fits(database, lean_kernel, page):
    """On a desktop in the light theme, and on a phone, where tables scroll, in the dark one."""
    event_id = await stage(database, lean_kernel)
    app = create_console(database.dsn, access=Access(token=TOKEN, actions=True, payloads=True))
    await page.add_init_script(path=AXE)
    paths = ("destinations/failing", "deliveries?destination=failing", f"events/{event_id}?payload=1", "")
    found = {}
    with serving_in_background(app) as url:
        await page.goto(f"{url}login?token={TOKEN}")
        assert await page.evaluate("document.documentElement.scrollHeight") < 1_200  # 13 destinations, 9 in trouble
        for size, theme in ((DESKTOP, "light"), (PHONE, "dark")):
            await page.set_viewport_size(size)
            await page.emulate_media(color_scheme=theme)
            for path in paths:
                await page.goto(url + path)
                assert await page.evaluate("document.documentElement.scrollWidth") <= size["width"], path
                found[theme, path] = await page.evaluate(FINDINGS)
    assert not {place: findings for place, findings in found.items() if findings}
