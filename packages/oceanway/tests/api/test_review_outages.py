"""A bulk decision that an outage interrupts says what it has charged, and the rest is charged once afterwards."""

from decimal import Decimal
from functools import partial

import pytest

from oceanway.api import reviews
from oceanway.cli.exit_codes import ExitCode
from oceanway.client import Client
from oceanway.console import create_console, decisions
from oceanway.installation.layout import Database
from oceanway.installation.settings import Settings
from packages.oceanway.tests.api.test_bulk_review import COUNT, names, stage  # noqa: F401 - a fixture
from packages.oceanway.tests.kit.consoles import confirm, submit, with_logins
from seapost.console import Access
from tests.kit.html_pages import mounted, read, visible
from tests.kit.proxy import Proxy

# ruff: noqa: F811

pytestmark = pytest.mark.req("SEC-18", "REF-59")


@pytest.mark.scenario
async def test_the_console_loses_its_database_during_a_bill(api, client, stage, oceanway, tmp_path, monkeypatch):
    """The error page has the answer. One call was waived since the preview."""
    for name in "abcdef":
        stage(name, "unpriced", COUNT)
    dsn, decide = api.pipeline.databases[Database.BILLING].dsn, decisions.decide

    def decide_until_the_outage(session, name, decision):
        if name == "d":
            network.is_refusing = True
            network.cut()
        return decide(session, name, decision)

    with with_logins(api.pipeline, tmp_path) as direct, Proxy.before_database(dsn) as network:
        dsns = {name.value: direct.dsn(name) for name in Database} | {"billing": network.dsn(dsn)}
        settings = Settings.model_validate({"databases": dsns, "trust": direct.trust})
        browser = mounted(create_console(settings, access=Access(actions=True)))
        preview = await submit(browser, await browser.get("/reviews"), "/reviews/bulk")
        assert oceanway("review", "a", "--waive")[0] == 0
        with monkeypatch.context() as patch:
            patch.setattr(decisions, "decide", decide_until_the_outage)
            answer = await confirm(browser, preview)
        assert answer.status_code == 503
        assert (
            "Charged 0.03 USD for 2 of 6 calls. Call d was interrupted, and is decided only if Review no longer "
            "lists it. 2 more calls were not tried. Preview again to decide the rest. Skipped 1 that had"
        ) in visible(answer.text)
        assert client.account("acme").charged == Decimal("0.03")
        assert names(oceanway("review", "--json")) == [*"def"]

        network.is_refusing = False
        preview = await submit(browser, await browser.get("/reviews"), "/reviews/bulk")
        assert "Charged 0.045 USD for 3 calls." in (await confirm(browser, preview)).text
        assert "No calls in review" in await read(browser, "/reviews")
    assert client.account("acme").charged == Decimal("0.075")


def test_the_command_says_what_it_charged_before_an_outage(client, stage, oceanway, monkeypatch):
    """It stops at the call for which the API loses its connection."""
    for name in "abcd":
        stage(name, "unpriced", COUNT)
    decide = reviews.decide

    def decide_until_the_outage(session, name, decision):
        if name == "c":
            session.connection.close()
        return decide(session, name, decision)

    with monkeypatch.context() as patch:
        patch.setattr(reviews, "decide", decide_until_the_outage)
        patch.setattr("oceanway.client.Client", partial(Client, retry_seconds=0))
        code, output, _ = oceanway("review", "--bill", "--yes")
    assert (code, "Charged 0.03 USD for 2 of 4 calls. Then the API" in output) == (ExitCode.UNREACHABLE, True)
    assert names(oceanway("review", "--json")) == [*"cd"]
    assert oceanway("review", "--bill", "--yes")[0] == 0
    assert client.account("acme").charged == Decimal("0.06")
