"""An action of the console that an outage interrupts says how far it came, and can be finished afterwards."""

import itertools
import re
from html import unescape

import pytest

from orbit.console import create_console
from orbit.store import operator
from packages.orbit.tests.e2e.test_rerun import _exhaust, _park
from seapost.console import Access
from tests.kit.html_pages import mounted, visible
from tests.kit.proxy import Proxy

pytestmark = pytest.mark.req("orbit:OPS-08")


async def confirm(browser, path, **query):
    """Open a preview, and submit its form."""
    page = await browser.get(path, params=query)
    [form] = [one for one in re.findall(r"<form.*?</form>", page.text, re.DOTALL) if '"_once"' in one]
    fields = {"reason": ["fixed"], "attempts": ["1"]}
    for name, value in re.findall(r'"hidden" name="(\w+)" value="([^"]*)"', form):
        fields.setdefault(name, []).append(unescape(value))
    return await browser.post(page.url.join(re.search(r'action="([^"]+)"', form)[1]), data=fields)


@pytest.mark.parametrize("kind", ["tasks", "deliveries"])
async def test_the_database_is_lost_after_the_first_of_three(orbit_database, orbit_scene, monkeypatch, kind):
    """The error page counts what the database has, and a new preview has only the rest."""
    if kind == "tasks":
        _park(orbit_scene, 3)
        path, query, step = "/tasks/preview", {"state": "needs_review"}, "rerun_task"
        left = "select count(*) from orbit.tasks where state = 'needs_review'"
    else:
        path, query, step = "/subscription/preview", {"id": _exhaust(orbit_scene)[0]}, "retry_deliveries"
        left = "select count(*) from orbit.event_deliveries where state = 'EXPIRED'"
    change, calls = getattr(operator, step), itertools.count()

    async def change_until_the_outage(*arguments, **options):
        if next(calls) == 1:
            network.is_refusing = True
            network.cut()
        return await change(*arguments, **options)

    monkeypatch.setattr(operator, step, change_until_the_outage)
    with Proxy.before_database(orbit_database.dsn) as network:
        dsn = network.dsn(orbit_database.dsn)
        browser = mounted(create_console(dsn, access=Access(actions=True), role="orbit_operator"))
        answer = await confirm(browser, path, **query)
        assert (answer.status_code, f"1 of 3 {kind} were queued before" in visible(answer.text)) == (503, True)
        assert orbit_scene.value(left) == 2
        network.is_refusing = False
        assert f"Queued 2 of 2 {kind}." in (await confirm(browser, path, **query)).text
    assert orbit_scene.value(left) == 0
