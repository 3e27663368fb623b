"""Ordering, webhooks and destination controls through the public API and the CLI."""

import json

import pytest
from psycopg import AsyncConnection
from standardwebhooks import Webhook

import seapost
from seapost import runtime
from seapost.cli.main import run
from seapost.model.errors import ContractError
from seapost.outbox.routes import deploy
from tests.kit.eventually import eventually_async
from tests.kit.kernel import Kernel
from tests.kit.ordering import blocked, revisions, set_ordered, take
from tests.kit.webhooks import NEW, OLD, endpoint, status


class Moved(seapost.Event, type="crate.moved@1"):
    """The routed event."""

    step: int


class Lost(seapost.Event, type="crate.lost@1"):
    """Another event of the same aggregate."""


@pytest.fixture
def cli(database, capsys):
    """Run a command; return its JSON document, or its text."""

    def call(line):
        capsys.readouterr()
        assert run([*line.split(), "--dsn", database.dsn]) == 0
        text = capsys.readouterr().out
        return json.loads(text) if "--json" in line else text

    return call


@pytest.mark.req("WHK-01", "WHK-02", "KEY-02", "DST-02")
async def test_an_ordered_webhook_from_a_settings_file(database, tmp_path):
    """No key pair is needed. One key fails and is named, the other finishes, and retry now catches up in order."""
    app = seapost.Application("depot")
    app.route(Moved, seapost.Destination("partner", webhook=True, ordered=True))
    with pytest.raises(ContractError, match="webhook=True"):
        app.route(Lost, "partner")
    async with await AsyncConnection.connect(database.dsn, autocommit=True) as connection:
        for expected in ({"partner": True}, {}):
            assert (await deploy(connection, app, source_release="test", actor="ada")).ordered == expected
    with database.connect() as connection:
        for step in range(10):
            seapost.append(connection, Moved(step=step), key="ab"[step % 2], revision="next")
    kernel, operator = Kernel(database.connect(autocommit=True)), runtime.Operator(database.dsn)
    broken, steps = {"a"}, []

    async def answer(request):
        event = Webhook(OLD).verify(request.body, request.headers)
        if event["aggregate"]["id"] in broken:
            return status(500, "retry-after: 600\r\n")
        steps.append(event["data"]["step"])
        return status(200)

    async with endpoint(answer) as (url, _):
        secret, file = tmp_path / "secret", tmp_path / "seapost.toml"
        secret.write_text(OLD + "\n")
        file.write_text(
            f'[destinations.partner]\nurl = "{url}"\nallow_networks = ["127.0.0.1"]\n'
            f'webhook_secret_files = ["{secret}"]'
        )
        variables = {"SEAPOST_DESTINATIONS_PARTNER_WEBHOOK_SECRETS": NEW}
        settings = runtime.load_settings({"database": {"dsn": database.dsn}}, file=file, environment=variables)
        assert NEW not in repr(settings)
        async with runtime.Worker(settings=settings):
            await eventually_async(lambda: kernel.count("delivery_attempt_finish") == 6)
            [key] = (await operator.status()).blocked_keys["partner"]
            assert (key.key, key.revision, key.waiting) == ("crate/a", 1, 4)
            broken.clear()
            assert await operator.retry_now("partner") == 1
            await eventually_async(lambda: kernel.count("publication") == 10)
    assert steps == [1, 3, 5, 7, 9, 0, 2, 4, 6, 8]
    assert kernel.rows("select distinct ack_receipt_type from seapost.outbox_deliveries") == [("WebhookReceipt",)]
    assert kernel.defects() == []


@pytest.mark.req("WHK-02")
def test_the_database_refuses_a_webhook_receipt_for_a_consumer(lean_kernel):
    """Whatever a dispatcher sends."""
    lean_kernel.append_new()
    [refusal] = lean_kernel.acknowledge(lean_kernel.claim_one(), receipt_type="WebhookReceipt")
    assert refusal[2] == "invalid"


@pytest.mark.req("DST-01", "DST-02", "KEY-02")
def test_the_destination_commands(lean_kernel, cli):
    """Each takes effect, and `status` shows the pause and the blocked key."""
    lean_kernel.append(*revisions("a1 a2"))
    assert cli("destination ordering billing --on --json")["changed"]
    lean_kernel.quarantine(*take(lean_kernel, "a1"))
    assert cli("destination pause billing --json")["changed"]
    text = cli("status")
    assert "paused for" in text
    assert "order/a" in text
    [key] = cli("status --json")["destinations"][0]["blockedKeys"]
    assert cli("destination blocked billing --json")["blockedKeys"] == [key]
    assert cli("destination blocked billing --after order/a --json")["blockedKeys"] == []
    assert cli("destination retry-now billing --json")["deliveries"] == 0
    cli("destination resume billing")
    cli("destination ordering billing --off")
    take(lean_kernel, "a2")


@pytest.mark.req("KEY-02", "KEY-04")
def test_redelivery_and_retirement_free_a_key(lean_kernel, cli):
    """The quarantined head goes first, even if its key fills the watermark; retirement includes delayed deliveries."""
    kernel = lean_kernel
    set_ordered(kernel)
    kernel.append(*revisions("a1 a2 a3"))
    kernel.quarantine(*take(kernel, "a1"))
    kernel.run("select seapost.backpressure_set_v1('billing', 2, 'refuse', 0, 'ada')")
    cli("quarantine redeliver --destination billing --case C-1 --yes")
    kernel.acknowledge(*take(kernel, "a1"))
    kernel.quarantine(*take(kernel, "a2"))
    kernel.run("select seapost.outbox_append_v2(%s, array[now() + '1 day'])", revisions("b1"))
    kernel.route("2", {"order.placed@1": ["search"]})
    cli("destination retire billing --case C-2 --yes")
    assert (blocked(kernel), kernel.count("delivery_ready")) == ([], 0)
