"""One table of incidents, which `status`, the console, the metrics and the alerts must all name alike."""

import html
import json
import re
import shutil
import subprocess
from datetime import timedelta

import pytest
from prometheus_client.parser import text_string_to_metric_families

from seapost.console import Access, create_console
from seapost.database.pool import open_pool
from seapost.runtime import Operator
from seapost.runtime.serving.monitor import outbox_sampler
from seapost.telemetry.metrics import Metrics
from tests.kit.clock import Clock
from tests.kit.commands import seapost as command
from tests.kit.console import TOKEN, client, links, place, route
from tests.kit.documents import ROOT
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("MET-01", "SEC-18")

HOUR = timedelta(hours=1)
REFERENCE = "0123456789abcdef"
# By destination: code, severity, cause, a phrase of the advice, and the alert.
INCIDENTS = {
    "failing": ("backing_off", "error", "handler-KeyError", "handler raised `KeyError`", "DestinationStuck"),
    "absent": ("breaker_open", "error", "unreachable", "could not connect", "DestinationStuck"),
    "unserved": ("no_dispatcher", "error", None, "seapost dispatch", "DestinationStuck"),
    "unauthorised": ("backing_off", "error", "http-401", "credentials", "DestinationStuck"),
    "exhausted": ("quarantined", "warning", "handler-OSError", "max_attempts", "Quarantined"),
    "paused": ("paused", "warning", "http-410", "is gone", "DestinationDegraded"),
    "restored": ("receipts_lost", "error", None, "", "ReceiptsLost"),
    "flaky": ("backing_off", "warning", "timeout", "did not finish", None),
    "working": ("delivering", "ok", None, "", None),  # its function has run for two minutes
    "reviewed": ("waiting", "ok", None, "", None),
    "done": ("waiting", "ok", None, "", None),  # the stream owes events
}
UNROUTED = dict.fromkeys(("billing", "search"), ("idle", "ok", None))
GAP = """
    with subscribed as (
        insert into seapost.stream_subscription (stream, subscriber, start_at, grace, created_at, checked_at, lag)
        values ('orders', 'shop', '-infinity', '20 seconds', seapost.clock_now(), seapost.clock_now(), 37))
    insert into seapost.stream_event (event_id, listed_at, noticed_at, stream, kind)
    select gen_random_uuid(), t, t, 'orders', 'order.placed@1 1'
    from (select seapost.clock_now() - interval '1 minute') as n (t)"""


async def stage(database, kernel):
    """Give each destination one delivery, two minutes old, and its incident. A stream has lost an event."""
    route(database, *INCIDENTS)
    clock, operator = Clock(kernel.connection), Operator(database.dsn)
    event_id = place(database)
    claims = {name: kernel.claim_one(name, lease=HOUR) for name in INCIDENTS}
    failures = {
        "failing": "handler-KeyError",
        "absent": "unreachable",
        "unauthorised": "http-401",
        "paused": "http-410",
    }
    for name, label in (failures | {"unserved": "handler-KeyError"}).items():
        kernel.retry(claims[name], delay=HOUR, code="dependency_unavailable", reference=f"{label}-{REFERENCE}")
    kernel.retry(claims["flaky"], delay=HOUR, reference=REFERENCE * 2)
    kernel.quarantine(claims["exhausted"], code="policy_max_attempts", reference=f"handler-OSError-{REFERENCE}")
    kernel.quarantine(claims["reviewed"])
    await operator.acknowledge([(event_id, "reviewed")])
    assert kernel.acknowledge(claims["done"]) == kernel.acknowledge(claims["restored"]) == []
    for name in ("paused", "restored"):
        await operator.pause(name)
    kernel.run(
        "update seapost.destination_setting set paused_at = null, receipts_lost_at = now() "
        "where destination = 'restored'"
    )
    clock.advance(120)
    kernel.run(GAP)
    for name in INCIDENTS.keys() - {"unserved"}:
        state = {"absent": "breaker_open", "unauthorised": "call_failed"}.get(name, "running")
        report = "select seapost.dispatcher_report_v1(%s, 'one', 'host', 1, 1, %s, %s, 147, '{}', null)"
        kernel.run(report, name, state, int(name == "flaky"))
    return event_id


async def exported(database):
    """The samples that a dispatcher exports, with its own role."""
    metrics = Metrics()
    async with (
        open_pool(database.dsn, part="dispatcher", role="seapost_dispatcher") as pool,
        outbox_sampler(pool, (), every_seconds=60, metrics=metrics),
    ):
        await eventually_async(lambda: b"seapost_destination_diagnosis{" in metrics.exposition())
        return [
            one for family in text_string_to_metric_families(metrics.exposition().decode()) for one in family.samples
        ]


def check_alerts(samples, folder):
    """After 20 minutes of these samples, each incident has its own alert, and none fires for a mild case."""

    def selector(sample):
        return sample.name + "{" + ",".join(f'{name}="{value}"' for name, value in sample.labels.items()) + "}"

    wanted = [one for one in samples if {"destination", "stream"} & {*one.labels}]
    series = [{"series": selector(one), "values": f"{one.value}x20"} for one in wanted]
    labels = [f'{{alertname="Seapost{row[-1]}",destination="{name}"}}' for name, row in INCIDENTS.items() if row[-1]]
    labels.append('{alertname="SeapostStreamGap",stream="orders"}')
    query = 'count by (alertname, destination, stream) (ALERTS{alertstate="firing", alertname!="SeapostNoDispatcher"})'
    expected = {"expr": query, "eval_time": "20m", "exp_samples": [{"labels": one, "value": 1} for one in labels]}
    test = {"interval": "1m", "input_series": series, "promql_expr_test": [expected]}
    (folder / "case.yml").write_text(
        json.dumps({"rule_files": [str(ROOT / "docs/operations/alerts.yml")], "tests": [test]})
    )
    done = subprocess.run(
        [shutil.which("promtool"), "test", "rules", folder / "case.yml"], capture_output=True, check=False
    )
    assert done.returncode == 0, (done.stdout + done.stderr).decode()


@pytest.mark.slow
async def test_every_surface_names_each_incident(database, lean_kernel, tmp_path):
    """The overview is a table with trouble first, and the list groups by the same causes."""
    event_id = await stage(database, lean_kernel)
    expected = {name: row[:3] for name, row in INCIDENTS.items()}
    document = command("status", "--json", "--dsn", database.dsn, folder=tmp_path).document
    found = {one["destination"]: one["diagnosis"] for one in document["destinations"]}
    assert {name: (one["code"], one["severity"], one["cause"]) for name, one in found.items()} == expected | UNROUTED

    text = command("status", "--dsn", database.dsn, folder=tmp_path).stdout
    browser = client(create_console(database.dsn, access=Access(token=TOKEN)))
    overview = await browser.get("/")
    rows = dict(re.findall(r'<tr>\s*<td[^>]*><a href="/destinations/(\w+)"(.*?)</tr>', overview.text, re.DOTALL))
    assert [found[name]["severity"] for name in rows] == ["error"] * 5 + ["warning"] * 3 + ["ok"] * 5
    assert "<figure" not in overview.text
    for name, (code, _, cause, phrase, _) in INCIDENTS.items():
        message, advice = found[name]["message"], found[name]["advice"] or ""
        assert phrase in advice
        assert (cause or "") in message
        assert f"{name}: {message}\n" + (advice and f"  {advice}") in text
        assert code.replace("_", " ") in rows[name]
        assert code == "delivering" or message.replace("`", "") in html.unescape(re.sub("</?code>", "", rows[name]))
        assert f"/deliveries?destination={name}&state=quarantined" in links(overview)
    running = {one["destination"]: one["running"] for one in document["destinations"] if one["running"]}
    assert [(name, one["eventId"]) for name, [one] in running.items()] == [("working", str(event_id))]
    assert re.search(rf"2m 0s +working +\S+ +{event_id}", text)
    assert str(event_id) in (await browser.get("/destinations/working")).text.partition("Longest running")[2]
    assert "refused the dispatcher" in (await browser.get("/destinations/unauthorised")).text
    grouped = {one.destination: one.cause for one in await Operator(database.dsn).delivery_groups()}
    assert grouped.items() >= {name: row[2] for name, row in INCIDENTS.items() if row[2]}.items()

    samples = await exported(database)
    shown = [one.labels for one in samples if one.name == "seapost_destination_diagnosis" and one.value == 1]
    assert {
        one["destination"]: (one["diagnosis"], one["health"], one["cause"] or None) for one in shown
    } == expected | UNROUTED
    [stream] = document["streams"]
    assert (stream["state"], stream["lag"], stream["missingEvents"]) == ("gap", 37, 1)
    assert f"orders: {stream['advice']}" in text
    assert overview.text.index("seapost stream republish") < overview.text.index('id="destinations"')
    assert [one.value for one in samples if one.name in {"seapost_stream_lag", "seapost_stream_missing"}] == [37, 1, 0]
    if shutil.which("promtool") is None:
        pytest.skip("promtool is not installed, so the alerts were not checked")
    check_alerts(samples, tmp_path)
