"""The dashboard and the alert rules, queried on a real Prometheus that scrapes the demo's shop."""

import json
import math
import re
import runpy
import shutil
import subprocess
from contextlib import contextmanager
from functools import partial

import httpx
import psycopg
import pytest
import yaml

import seapost
from seapost.demo import shop
from seapost.runtime.deployment.routes import apply_routes
from seapost.telemetry import catalog
from tests.kit.commands import Running
from tests.kit.documents import ROOT
from tests.kit.eventually import eventually

pytestmark = pytest.mark.skipif(shutil.which("prometheus") is None, reason="Prometheus is not installed")

DASHBOARD = json.loads((ROOT / "docs/operations/dashboard.json").read_text())
RULES = yaml.safe_load((ROOT / "docs/operations/alerts.yml").read_text())["groups"][0]["rules"]
VARIABLES = {"job": "demo", "destination": "(billing|views)", "__rate_interval": "5m"}
VIEWS = """
import seapost
from seapost.demo.shop import OrderPlaced

orders = seapost.Projection("orders", "1", consumer="views")
orders.on(OrderPlaced)(lambda transaction, event, context: None)
application = seapost.Application("shop")
application.route(OrderPlaced, "billing")
application.route(OrderPlaced, seapost.Destination("views", projection=seapost.ProjectionTarget("orders", "1")))
"""

wait = partial(eventually, deadline_seconds=60)


@contextmanager
def prometheus(folder, target):
    """Scrape the target, and yield a function that returns the result of a query."""
    job = {"job_name": "demo", "scrape_interval": "1s", "static_configs": [{"targets": [target]}]}
    (folder / "prometheus.yml").write_text(json.dumps({"scrape_configs": [job]}))
    command, log = [shutil.which("prometheus"), "--web.listen-address=127.0.0.1:0"], folder / "prometheus.log"
    command += [f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/data"]
    with log.open("w") as output, subprocess.Popen(command, stderr=output) as server:
        try:
            address = wait(lambda: re.search(r"address=(127\.0\.0\.1:[1-9]\d*)\s", log.read_text()))[1]
            with httpx.Client(base_url=f"http://{address}", trust_env=False, timeout=60) as client:
                wait(lambda: client.get("/-/ready").is_success)

                def query(text):
                    text = re.sub(r"\$(\w+)", lambda name: VARIABLES[name[1]], text)
                    response = client.get("/api/v1/query", params={"query": text})
                    assert response.is_success, (text, response.text)
                    return response.json()["data"]["result"]

                yield query
        finally:
            server.kill()


@pytest.fixture
def query(database, lean_kernel, tmp_path):
    """Run the demo's consumer, with a projection and a backlog limit so that every panel applies."""
    (tmp_path / "views.py").write_text(VIEWS)
    views = runpy.run_path(str(tmp_path / "views.py"))
    views["orders"].register(lean_kernel.connection, actor="test")
    apply_routes(views["application"], database.dsn)
    lean_kernel.run(shop.ORDERS_TABLE)
    lean_kernel.run(shop.INVOICES_TABLE)
    lean_kernel.run("select seapost.backpressure_set_v1('billing', 100000, 'refuse', 0, 'test')")
    settings = {
        "SEAPOST_DATABASE_DSN": database.dsn,
        "SEAPOST_DATABASE_ROLE": "seapost_dispatcher",
        "SEAPOST_CONSUMER_DSN": database.dsn,
        "SEAPOST_MONITOR_PORT": "0",
        "SEAPOST_MONITOR_BACKLOG_SECONDS": "0.5",
    }
    apps = "--app", "seapost.demo.shop:billing", "--app", "views:orders.inbox"
    with Running("dispatch", *apps, folder=tmp_path, env=settings) as worker:
        target = wait(lambda: re.search(r"http://(127\.0\.0\.1:\d+)", "".join(worker.stderr)), what=worker.stderr)[1]
        with prometheus(tmp_path, target) as ask:
            yield ask


@pytest.mark.req("MET-01", "MET-02", "MET-03", "MET-04", "MET-05")
def test_every_query_has_data_and_an_outage_raises_alerts(query, database, lean_kernel, monkeypatch):
    """The shop is healthy at first, then misses a revision, then loses access to its outbox."""

    def alerts():
        return {rule["alert"] for rule in RULES if query(rule["expr"])}

    def exported():
        return {one["metric"]["__name__"].removesuffix("_bucket") for one in query('{job="demo"}')}

    known = {metric.name for metric in catalog.METRICS}
    assert {name for rule in RULES for name in re.findall(r"seapost_\w+", rule["expr"])} <= known
    unused = catalog.LEGACY_QUARANTINED.name, "seapost_stream_", "seapost_task_"
    expected = {name for name in known if not name.startswith(unused)}
    wait(lambda: expected <= exported(), what="every metric before the first event")
    wait(lambda: not alerts(), what="no alert")

    monkeypatch.setattr(shop, "SALE_SECONDS", 0)
    monkeypatch.setattr(shop, "connect", partial(psycopg.connect, database.dsn))
    shop.produce(20)
    with psycopg.connect(database.dsn) as connection:
        seapost.append(connection, shop.OrderPlaced(order_id=21, cents=1), key=21, revision=2)
    wait(lambda: query('sum(seapost_deliveries_settled_total{destination="billing", code=""}) == 21'))
    wait(lambda: "SeapostRevisionGaps" in alerts())

    def has_data(text, labels):
        return any(math.isfinite(float(one["value"][1])) and {*labels} <= {*one["metric"]} for one in query(text))

    for target in (target for panel in DASHBOARD["panels"] for target in panel["targets"]):
        legend = re.findall(r"{{(\w+)}}", target.get("legendFormat", ""))
        wait(partial(has_data, target["expr"], {*legend} - {"region"}), what=target["expr"])
    for variable in DASHBOARD["templating"]["list"][1:]:
        selector, label = re.fullmatch(r"label_values\((.+), (\w+)\)", variable["query"]).groups()
        wait(partial(has_data, selector, [label]), what=selector)

    lean_kernel.run("revoke usage on schema seapost from seapost_dispatcher")
    wait(lambda: alerts() >= {"SeapostWorkerUnhealthy", "SeapostMetricsStale"})
