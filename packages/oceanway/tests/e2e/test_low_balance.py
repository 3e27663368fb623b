"""The low-balance webhook and the expiry of credit, with real processes and a local receiver."""

import asyncio
import json
from contextlib import ExitStack, closing
from datetime import UTC, datetime, timedelta

import psycopg
import pytest
from standardwebhooks import Webhook

from oceanway.api import accounts
from oceanway.api.keys import create_key
from oceanway.api.store import Session
from oceanway.client import Client
from oceanway.demo import supervise
from oceanway.installation.layout import Database
from oceanway.installation.settings import WebhookSettings
from oceanway.runtime import dispatching, installing
from oceanway.wire.accounts import LowBalance
from seapost.errors import InvalidSetting
from seapost.harness import Supervisor, free_ports
from tests.kit.eventually import eventually
from tests.kit.webhooks import NEW, endpoint, status


@pytest.mark.scenario
async def test_the_webhook_is_added_to_an_installation_and_reaches_its_receiver(database_server):
    """Under `up` an expiry causes the alert. Separate processes send the next one. The setting can then be removed."""
    async with endpoint(status(204)) as (url, requests):
        await asyncio.to_thread(_run, database_server.dsn(), url, requests)
    bodies = [Webhook(NEW).verify(one.body, one.headers) for one in requests]
    assert [one["type"] for one in bodies] == ["account.balance.low@1"] * 2
    assert [one["data"] for one in bodies] == [
        {"tenant": "shop", "account": "acme", "currency": "USD", "balance": "2.5", "threshold": threshold}
        for threshold in "57"
    ]


def _run(server, url, requests):
    with ExitStack() as stack:
        folder = stack.enter_context(supervise.open_folder())
        processes = stack.enter_context(closing(Supervisor(folder / supervise.PRIVATE)))
        platform = stack.enter_context(supervise.open_platform(folder, server))
        stack.callback(processes.close)
        plain = platform.config.read_text()
        (platform.folder / "hook.secret").write_text(f"{NEW}\n")
        platform.config.write_text(f'{plain}\n[webhook]\nurl = {json.dumps(url)}\nsecret_files = ["hook.secret"]\n')
        billing = stack.enter_context(psycopg.connect(platform.dsns[Database.BILLING], autocommit=True))

        def start(*words):
            processes.start(words[0], *supervise.OCEANWAY, *words, f"--config={platform.config}", restarts=False)

        def delivered(count):
            processes.tend()
            query = "select count(*) from seapost.outbox_deliveries where delivered_at is not null"
            return billing.execute(query).fetchone() == (count,) and len(requests) == count

        [port] = free_ports(1)
        start("up", f"--port={port}", "--no-console")
        eventually(lambda: processes.tend() or "ready" in processes.members["up"].last_lines(), deadline_seconds=40)
        client = stack.enter_context(Client(f"http://{supervise.HOST}:{port}", create_key(billing, "shop")))
        client.create_account("acme")
        client.top_up("acme", "2.5", reference="pay")
        client.grant_credit("acme", 9, reference="trial", expires_at=datetime.now(UTC) + timedelta(days=1))
        client.set_low_balance("acme", 5)
        billing.execute("update api.credit set ends_at = now()")
        eventually(lambda: delivered(1), deadline_seconds=40)
        assert processes.end(["up"]) == {"up": 0}

        accounts.set_low_balance(Session(billing, "shop"), "acme", LowBalance(threshold=7))
        start("work", "finalization")
        start("dispatch", "billing")
        eventually(lambda: delivered(2), deadline_seconds=40)
        assert processes.end(["work", "dispatch"]) == {"work": 0, "dispatch": 0}
        platform.config.write_text(plain)
        assert "installed" not in dict(installing.prepare(platform.config, server=None, prefix="")).values()


@pytest.mark.parametrize(
    ("given", "setting"),
    [({}, "secrets"), ({"secret_files": ["absent"]}, "secret_files"), ({"url": "hooks", "secrets": [NEW]}, "url")],
)
def test_a_bad_webhook_setting_is_named(given, setting):
    """The dispatcher does not start, and connects to nothing."""
    with pytest.raises(InvalidSetting, match=rf"^webhook\.{setting}: "):
        dispatching._webhook_transport(WebhookSettings(**{"url": "https://hooks.example/"} | given))
