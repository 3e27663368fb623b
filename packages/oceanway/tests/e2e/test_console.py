"""OceanWay's console over HTTP, mounted under a path, with the installation's real logins."""

import re
from decimal import Decimal
from hashlib import sha256

import pytest
from psycopg.conninfo import make_conninfo

from oceanway.console import create_console, pages, spend, store
from oceanway.installation.layout import Database
from oceanway.installation.schemas import api_tree
from oceanway.installation.settings import Settings
from packages.oceanway.tests.kit.billing_finalization import running_billing
from packages.oceanway.tests.kit.consoles import with_logins
from packages.oceanway.tests.kit.lives import Life
from packages.oceanway.tests.kit.pipeline import Pipeline
from seapost.console import Access
from seapost.database.installer import migrate
from seapost.errors import InvalidSetting
from tests.kit.html_pages import all_rows, mounted, read

pytestmark = pytest.mark.req("OPS-17", "SEC-18")


@pytest.fixture(scope="module")
def settings(database_server, tmp_path_factory):
    """At 0.02 a token: a partly refunded run, two with uncovered late charges, and two that stay open."""
    pipeline = Pipeline.open(database_server)
    migrate(pipeline.databases[Database.BILLING].dsn, tree=api_tree())
    lives = [
        Life(pipeline, "paid", deposit=Decimal("123456789012345678.000000000000000000000000001")),
        *(Life(pipeline, name, deposit=Decimal(10)) for name in ("debt1", "debt2")),
    ]
    for life in lives:
        life.admit().finish(life.attempt(), None)
        life.usage(life.attempts[0], "100.000000001")
        life.close()
    pipeline.settle()
    for life, tokens in zip(lives, ("50", "1000", "2000"), strict=True):
        life.usage(life.attempts[0], tokens)
    for name in ("idle", "a/b|c"):
        Life(pipeline, name).admit()
    pipeline.settle()
    with with_logins(pipeline, tmp_path_factory.mktemp("trust"), policy={"stuck_after_seconds": 0}) as settings:
        yield settings
    pipeline.close()


@pytest.fixture
def client(settings, monkeypatch):
    """An operator with every permission, one row to a page, and another application's Seapost settings."""
    monkeypatch.setattr(pages, "PAGE_SIZE", 1)
    monkeypatch.setenv("SEAPOST_DATABASE_ROLE", "another_application")
    return mounted(create_console(settings, access=Access(actions=True, payloads=True)))


@pytest.mark.req("REF-37")
async def test_balances_and_charges_keep_every_digit(client):
    """Amounts exceed the precision of both floats and Python's default decimal context."""
    fraction = ".000000000000000000000000001"
    assert await all_rows(client, "/accounts") == [
        ["account-a/b|c", "EUR", "90.00", "10.00", "0.00", "0.00", "100.00"],
        ["account-debt1 in debt", "EUR", "7.99999999998", "0.00", "2.00000000002", "17.99999999998", "10.00"],
        ["account-debt2 in debt", "EUR", "7.99999999998", "0.00", "2.00000000002", "37.99999999998", "10.00"],
        ["account-idle", "EUR", "90.00", "10.00", "0.00", "0.00", "100.00"],
        [
            "account-paid",
            "EUR",
            f"123,456,789,012,345,677{fraction}",
            "0.00",
            "1.00",
            "0.00",
            f"123,456,789,012,345,678{fraction}",
        ],
    ]
    assert len(await all_rows(client, "/accounts", prefix="account-debt")) == 2
    assert "No accounts found" in await read(client, "/accounts", prefix="%")
    assert [row[2] for row in await all_rows(client, "/account", id="account-paid")] == [
        "-1.00000000002",
        "2.00000000002",
    ]


async def test_spend_is_exact_or_marked_incomplete(client, monkeypatch):
    """Refunds reduce it, and debt is not part of it."""
    assert " 5.00000000004 EUR Charged" in await read(client, "/")
    assert " 1.00 EUR Charged" in await read(client, "/account", id="account-paid", period="month")
    assert "No charges in this period" in await read(client, "/account", id="account-a/b|c")
    monkeypatch.setattr(spend, "ENTRIES_MAX", 2)
    assert " 1.00 EUR (incomplete)" in await read(client, "/")


async def test_stuck_runs_and_cases_lead_to_the_timeline(client):
    """Both lists are paged, and a case's ID finds its run."""
    stuck = await all_rows(client, "/stuck")
    assert [(row[0].split()[0], row[2]) for row in stuck] == [("run-idle", "10.00 EUR"), ("run-a/b|c", "10.00 EUR")]
    assert "has not closed the run" in stuck[0][1]
    assert "no bill received" in await read(client, "/runs", id="run-a/b|c")
    cases = sorted(await all_rows(client, "/cases"))
    assert [row[2] for row in cases] == ["17.99999999998 EUR owed", "37.99999999998 EUR owed"]
    timeline = await read(client, "/runs", kind="case", id=cases[0][1].split()[-1])
    assert re.search(r"run-debt1.*Admitted.*Billed.*Case opened: uncovered charge", timeline)
    assert "No run matches" in await read(client, "/runs", id="run-debt")


def test_only_the_open_case_of_a_conflict_is_listed(billing_database):
    """A conflict that outlasts its resolution gets a second case, which replaces the first."""
    with running_billing(billing_database) as billing:
        billing.open_gate()
        run = billing.in_case()
        billing.accept(billing.resolved(run))
        assert store.cases(billing.admin, "", 10) == []
        billing.work(gate=True)
        second = billing.requested(run)["payload"]["reconciliationCaseRef"]
        assert [(one.case_id, one.kind) for one in store.cases(billing.admin, "", 10)] == [(second, "conflict")]


@pytest.mark.parametrize("audience", ["support", "auditor"])
async def test_other_audiences_see_only_redacted_timelines(settings, audience):
    """No console permission widens what an audience may see."""
    client = mounted(create_console(settings, access=Access(payloads=True), audience=audience))
    markup = (await client.get("/runs?id=run-debt1")).text
    assert ("hidden:" if audience == "support" else sha256(b"account-debt1").hexdigest()) in markup
    assert not re.search("account-debt1|acme", markup)
    assert ("17.99999999998" in markup) == (audience == "support")
    for path in ("/accounts", "/account?id=account-paid", "/stuck", "/cases", "/outboxes/core/"):
        await read(client, path, 404)


@pytest.mark.scenario
@pytest.mark.req("RTY-06", "NEG-37")
async def test_outboxes_have_no_actions_or_payloads(client):
    """The auditor's login opens every Seapost page, and a timeline links to its events."""
    for name in Database:
        overview = (await client.get(f"/outboxes/{name}/")).raise_for_status()
    assert "core_operations" in overview.text
    assert "metering_input_processor" not in overview.text
    for path in set(re.findall(r'href="/ops(/outboxes/billing/[^"?]+)"', overview.text)):
        await read(client, path)
    events = re.findall(r'href="/ops(/outboxes/\w+/events/[^"]+)"', (await client.get("/runs?id=run-paid")).text)
    assert len(events) == 4
    for path in events:
        assert "billingAccountId" not in await read(client, path)
        await read(client, path, 403, payload=1)
    form = {"csrf": client.cookies["seapost_csrf"], "destination": "core_operations"}
    assert (await client.post("/outboxes/core/pause", data=form)).status_code == 404


@pytest.mark.req("DLV-19")
async def test_no_receipt_is_reported_as_a_fault(client):
    """Those in the outbox's own database verify; the others cannot be read with its login."""
    states = set()
    for name in Database:
        by_type = dict(row[0].split() for row in await all_rows(client, f"/outboxes/{name}/events"))
        for event_id in by_type.values():
            states.update(re.findall(r" Receipt (\w+)", await read(client, f"/outboxes/{name}/events/{event_id}")))
    assert states == {"verified", "unverified"}


async def test_errors_name_their_cause(client, settings):
    """With a database down, the overview never reports that no run is stuck."""
    assert "period:" in await read(client, "/", 400, period="year")
    assert "cursor:" in await read(client, "/account", 400, id="account-paid", cursor="-1")
    assert "must be a UUID" in await read(client, "/runs", 400, kind="event", id="1")
    assert "Account not found" in await read(client, "/account", 404, id="account-")
    with pytest.raises(InvalidSetting, match="audience"):
        create_console(settings, access=Access(), audience="admin")
    dsns = {name.value: settings.dsn(name) for name in Database}
    dsns["metering"] = make_conninfo(dsns["metering"], dbname="missing")
    broken = Settings.model_validate({"databases": dsns, "trust": settings.trust})
    overview = await read(mounted(create_console(broken, access=Access())), "/")
    assert re.search(r"metering database is unavailable.*Stuck runs Unknown Open cases 2", overview)
