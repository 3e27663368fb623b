"""Stripe's endpoint under `oceanway up`. The signature check needs Stripe's library, which `make test` does not."""

import json
from contextlib import ExitStack, closing

import httpx
import psycopg
import pytest

from oceanway.api.keys import create_key
from oceanway.cli.main import run
from oceanway.client import Client
from oceanway.demo import supervise
from oceanway.installation.layout import Database
from oceanway.runtime import installing
from packages.oceanway.tests.kit.stripe_events import JSON, checkout, dispute, signed
from seapost.harness import Supervisor, free_ports
from tests.kit.eventually import eventually

OLD, NEW = "whsec_old", "whsec_new"


@pytest.mark.req("REF-68")
def test_the_endpoint_is_added_to_an_installation(database_server, capsys):
    """Only a fresh signature is accepted. `status` and metrics show what is unbooked. The setting can be removed."""
    pytest.importorskip("stripe")
    with ExitStack() as stack:
        folder = stack.enter_context(supervise.open_folder())
        processes = stack.enter_context(closing(Supervisor(folder / supervise.PRIVATE)))
        platform = stack.enter_context(supervise.open_platform(folder, database_server.dsn()))
        stack.callback(processes.close)
        plain, config = platform.config.read_text(), f"--config={platform.config}"
        platform.config.write_text(f"{plain}\n[stripe]\nsecrets = {json.dumps([OLD, NEW])}\n")
        [port] = free_ports(1)
        processes.start("up", *supervise.OCEANWAY, "up", f"--port={port}", "--no-console", config, restarts=False)
        eventually(lambda: processes.tend() or "ready" in processes.members["up"].last_lines(), deadline_seconds=40)
        url = f"http://{supervise.HOST}:{port}"
        billing = stack.enter_context(psycopg.connect(platform.dsns[Database.BILLING], autocommit=True))
        client = stack.enter_context(Client(url, create_key(billing)))
        http = stack.enter_context(httpx.Client(base_url=url, trust_env=False))

        def post(request):
            return http.post("/v1/webhooks/stripe", **request)

        paid = checkout("pi_1", "acme", 1000)
        good = signed(paid, NEW)
        for request in (
            signed(paid, "whsec_other"),
            signed(paid, NEW, age_seconds=400),
            good | {"headers": JSON},
            good | {"headers": JSON | {"stripe-signature": "t=1,v1=é".encode()}},
            good | {"content": good["content"].replace(b"1000", b"9000")},
            good | {"content": b"\xff"},
        ):
            assert (post(request).status_code, client.unbooked_payments()) == (400, [])
        assert post(good).json() == {"payment": "pi_1", "status": "unbooked", "cause": "account_unknown"}
        scraped = f"{platform.addresses['billing']}/metrics"
        assert 'oceanway_stripe_events_refused_total{reason="signature"} 6.0' in http.get(scraped).text
        eventually(lambda: "oceanway_payments_unbooked 1.0" in http.get(scraped).text, deadline_seconds=40)
        assert run(["status", config]) == 7
        assert "account_unknown" in capsys.readouterr().out
        assert client.create_account("acme").balance == 10
        assert post(signed(dispute("pi_1", 400), OLD)).json()["status"] == "booked"
        assert client.account("acme").balance == 6
        assert [run([name, config]) for name in ("status", "prove", "doctor")] == [0, 0, 0]
        assert processes.end(["up"]) == {"up": 0}
        platform.config.write_text(plain)
        assert "installed" not in dict(installing.prepare(platform.config, server=None, prefix="")).values()
