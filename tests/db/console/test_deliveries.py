"""The list of deliveries in `Operator`, the CLI and the console, and the actions on a selection."""

from datetime import timedelta
from uuid import UUID

import pytest

import seapost
from benchmarks import fill
from seapost.console import Access, create_console
from seapost.errors import InvalidSetting
from seapost.model.deliveries import DeliveryFilter
from seapost.runtime import Operator, Selection, load_settings
from tests.kit.builders import BILLING
from tests.kit.clock import Clock
from tests.kit.commands import seapost as command
from tests.kit.console import TOKEN, OrderPlaced, client, fields, place, route
from tests.kit.plans import Watched

pytestmark = pytest.mark.req("MET-01")
HOUR = timedelta(hours=1)
DENIED = {"delay": HOUR, "code": "dependency_unavailable", "reference": "http-401-0123456789abcdef"}


def delay(database, key, until):
    """Commit an order that is due later."""
    with database.connect() as connection:
        return seapost.append(connection, OrderPlaced(), key=key, revision=1, not_before=until)


async def stage(database, kernel):
    """Billing has deliveries in every state, and crm has the same events. Returns billing's by state."""
    route(database, "billing", "crm")
    clock = Clock(kernel.connection)
    await Operator(database.dsn).set_ordered("billing", ordered=True)
    ids = [place(database, str(key)) for key in range(8)]
    claims = {one.fence.event_id: one for one in kernel.claim("billing")}
    kernel.acknowledge(claims[ids[0]])
    kernel.retry(claims[ids[1]], claims[ids[2]], **DENIED)
    kernel.retry(claims[ids[3]], delay=HOUR, counted=False)
    kernel.quarantine(claims[ids[4]], claims[ids[5]], claims[ids[6]])
    jobs = Operator(database.dsn).redelivery
    await jobs.run(await jobs.preview("redeliver", Selection(event_ids=[ids[6]])), key="earlier", case="C-0")
    clock.advance(1)
    kernel.run("select seapost.ordering_admit('billing', seapost.clock_now())")
    return {
        "retrying": ids[1:4],
        "quarantined": ids[4:6],
        "pending": [ids[6]],
        "running": [ids[7]],
        "blocked": [place(database, "1", revision=2)],
        "scheduled": [delay(database, "9", clock.now + HOUR)],
    }


async def listed(operator, **filters):
    """Every match, two to a page, without time to search."""
    found, cursor = [], None
    while True:
        page = await operator.deliveries(DeliveryFilter(**filters), limit=2, cursor=cursor, search_seconds=0)
        found += page.items
        if (cursor := page.next) is None:
            return found


async def test_groups_find_the_failures_behind_older_delayed_deliveries(database, lean_kernel, monkeypatch):
    """Without time to search, the group is only known to be capped."""
    route(database, "billing")
    later = Clock(lean_kernel.connection).now + HOUR
    for key in range(11):
        delay(database, f"later-{key}", later)
    for key in range(3):
        place(database, str(key))
    lean_kernel.retry(*lean_kernel.claim("billing"), **DENIED)
    for name in ("GROUPS_SCAN", "GROUP_SCAN_MIN", "PAGE_SCAN"):
        monkeypatch.setattr(f"seapost.runtime.operator.deliveries.{name}", 2)
    scheduled = ("scheduled", None, 2, True)
    for seconds, expected in {
        600: [("retrying", "http-401", 2, True), scheduled],
        0: [scheduled, ("retrying", None, 0, True)],
    }.items():
        monkeypatch.setattr("seapost.runtime.operator.deliveries.GROUPS_SEARCH_SECONDS", seconds)
        groups = await Operator(database.dsn).delivery_groups(DeliveryFilter(states=["retrying", "scheduled"]))
        assert [(one.state, one.cause, one.count, one.is_capped) for one in groups] == expected


@pytest.mark.scenario
async def test_the_list_filters_pages_and_groups(database, lean_kernel, monkeypatch, tmp_path):
    """The result is the same whether a queue is read whole or in windows, and in the CLI."""
    staged = await stage(database, lean_kernel)
    settings = load_settings({"database": {"dsn": database.dsn, "role": "seapost_auditor"}}, environment={})
    async with Operator(settings=settings).session() as operator:
        groups = await operator.delivery_groups(DeliveryFilter(destination="billing"))
        assert [(one.state, one.cause, one.count, one.is_capped) for one in groups] == [
            ("quarantined", "schema_invalid", 2, False),
            ("retrying", "http-401", 2, False),
            ("retrying", "timeout", 1, False),
            *((state, None, 1, False) for state in ("blocked", "running", "pending", "scheduled")),
        ]
        for scan in (10_000, 1):
            monkeypatch.setattr("seapost.runtime.operator.deliveries.PAGE_SCAN", scan)
            everything = await listed(operator)
            assert [one.destination for one in everything] == ["billing"] * 9 + ["crm"] * 10
            assert [one.event_id for one in everything[:9]] == sorted(one for ids in staged.values() for one in ids)
            for filters, expected in (
                *(({"states": [state]}, ids) for state, ids in staged.items()),
                ({"cause": "http-401"}, staged["retrying"][:2]),
                ({"error_code": "timeout"}, staged["retrying"][2:]),
                ({"error_code": "schema_invalid", "event_type": "order.placed"}, staged["quarantined"]),
                ({"event_type": "order.placed@2"}, []),
                ({"states": []}, []),
            ):
                found = await listed(operator, destination="billing", **filters)
                assert [one.event_id for one in found] == expected, (scan, filters)
        for name in ("GROUPS_SCAN", "GROUP_SCAN_MIN"):
            monkeypatch.setattr(f"seapost.runtime.operator.deliveries.{name}", 1)
        monkeypatch.setattr("seapost.runtime.operator.deliveries.GROUPS_SEARCH_SECONDS", 600)
        capped = await operator.delivery_groups(DeliveryFilter(destination="crm"))
        assert [(one.state, one.count, one.is_capped) for one in capped] == [
            ("pending", 1, True),
            ("scheduled", 1, False),
        ]
        with pytest.raises(InvalidSetting, match=r"^states"):
            await operator.deliveries(DeliveryFilter(states="pending"))
    arguments = ("delivery", "list", "--dsn", database.dsn, "--cause", "http-401")
    printed = command(*arguments, "--limit=1", "--json", folder=tmp_path).document
    [first] = printed["deliveries"]
    assert (first["eventId"], first["key"], first["attempts"]) == (str(staged["retrying"][0]), "order/1", 1)
    assert str(staged["retrying"][1]) in command(*arguments, "--cursor", printed["next"], folder=tmp_path).stdout
    assert command(*arguments, "--groups", "--json", folder=tmp_path).document["groups"][0]["count"] == 2


@pytest.mark.scenario
@pytest.mark.req("RTY-06", "RTY-07", "DST-02")
async def test_an_action_changes_only_what_was_previewed(database, lean_kernel):
    """Not another cause, another destination, an unticked row, or a delivery that came to match later."""
    staged, operator = await stage(database, lean_kernel), Operator(database.dsn)
    browser = client(create_console(database.dsn, access=Access(token=TOKEN, actor="ada", actions=True)))

    async def preview(action, **query):
        page = await browser.get("/deliveries/preview", params={"destination": "billing", "action": action, **query})
        return fields(page) | {"case": "C-1"}

    async def submit(form):
        return (await browser.post("/deliveries/action", data=form, follow_redirects=True)).text

    assert "2 of 2 queued" in await submit(await preview("retry", cause="http-401"))
    ticked = [str(one) for one in (staged["quarantined"][1], *staged["blocked"])]
    assert "1 of 1 queued" in await submit(await preview("retry", event=ticked))
    form = await preview("retire", state="retrying", error="timeout")
    claims = lean_kernel.claim("billing")
    assert {one.fence.event_id for one in claims} == {*staged["retrying"][:2], *staged["pending"], UUID(ticked[0])}
    lean_kernel.retry(*claims, delay=HOUR)
    assert "1 of 1 retired" in await submit(form)
    retired = lean_kernel.rows("select event_id, destination from seapost.outbox_deliveries where status = 'retired'")
    assert retired == [(staged["retrying"][2], "billing")]
    assert "events" not in await preview("retry", state="scheduled")
    assert (await browser.post("/deliveries/action", data=form | {"events": ""})).status_code == 400
    actions = [one.action for one in (await operator.audit_log()).items if one.actor == "ada"]
    assert (actions.count("destination.retry_now"), actions.count("redelivery.start")) == (1, 2)


async def test_latency_and_age_count_from_being_due(database, lean_kernel):
    """Neither a delay nor the time in quarantine is latency."""
    route(database, "billing")
    clock, operator = Clock(lean_kernel.connection), Operator(database.dsn)
    ids = [delay(database, "1", clock.now + HOUR), place(database, "2")]
    lean_kernel.quarantine(lean_kernel.claim_one("billing"))
    clock.advance(3_600)
    await operator.redelivery.run(await operator.redelivery.preview("redeliver", Selection()), key="k", case="C-1")
    clock.advance(4)
    assert (await operator.status()).destinations[0].oldest_seconds == 4
    lean_kernel.acknowledge(*lean_kernel.claim("billing"))
    lean_kernel.run("select seapost.dispatcher_report_v1('billing', 'o', 'h', 1, 1, 'running', 2, 0, %s, null)", ids)
    point = (await operator.activity())["billing"][-1]
    assert (point.p50_seconds, point.p95_seconds) == pytest.approx((4, 4), rel=0.1)


def test_a_call_reads_a_window_of_a_long_backlog(lean_kernel):
    """With the statistics of an empty queue, and whether or not anything matches."""
    lean_kernel.run("analyze seapost.delivery_ready")
    fill.waiting(lean_kernel.connection, BILLING, 5_000, envelope_bytes=16)
    watched = Watched(lean_kernel)
    query = "select * from seapost.delivery_list_v3(%s, %s, null, null, null, null, null, false, %s, 50, 10)"
    for states in (["pending", "running", "quarantined"], ["retrying"], ["scheduled", "blocked"]):
        ran, _ = watched.run("delivery_ready", lambda kernel, of=states: kernel.rows(query, BILLING, of, UUID(int=0)))
        assert ran.read < 700, states
        assert not ran.sequential
