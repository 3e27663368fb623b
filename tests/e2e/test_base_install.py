"""What happens without an extra, whose modules are hidden here. `tests/install` tries real installations."""

import os
import signal
import subprocess
import sys

import pytest

import seapost
from seapost.model.errors import InvalidSetting
from seapost.runtime import Worker
from seapost.transport import HttpTransport
from tests.kit.documents import BIN
from tests.kit.eventually import eventually
from tests.kit.serving import free_port

APP = """
import seapost


class OrderPlaced(seapost.Event, type="order.placed@1"):
    order_id: int


billing = seapost.Inbox("billing")
shop = seapost.Application("shop")
shop.route(OrderPlaced, billing)


@billing.consumer(OrderPlaced)
def bill(transaction, event):
    transaction.execute("insert into invoices values (%s)", (event.order_id,))
"""
PRODUCER = """
import app, seapost.runtime, seapost.transport, sys
seapost.transport.HttpTransport("https://billing.example")  # loads its client, and connects to nothing
with seapost.runtime.connect() as connection:
    seapost.append(connection, app.OrderPlaced(order_id=int(sys.argv[1])))
"""
SUBSCRIPTION = {"URL": "kafka://127.0.0.1", "SUBSCRIBER": "shop", "PUBLIC_KEY_FILES": "orders.pem"}
WORKERS = (
    ["seapost", "dispatch", "--app", "app:billing"],
    ["python", "-c", "import app, seapost.runtime; seapost.runtime.Worker(app.shop, app.billing).run()"],
)


class Paid(seapost.Event, type="order.paid@1"):
    """An event for a customer's endpoints."""


@pytest.mark.parametrize(
    ("module", "options", "extra"), [("httpx", {"transport": object()}, "httpx"), ("aiohttp", {}, "remote")]
)
def test_a_transport_asks_for_its_extra(module, options, extra, monkeypatch):
    """The error says what to install."""
    monkeypatch.setitem(sys.modules, module, None)
    with pytest.raises(InvalidSetting, match=rf"needs the `{extra}` extra: install `seapost\[{extra}\]`"):
        HttpTransport("https://billing.example", **options)


def _with_lookup():
    shop = seapost.Application("shop")
    shop.route(Paid, seapost.Destination("billing", webhook=seapost.EndpointLookup(lambda _transaction, _event: None)))
    return shop


@pytest.mark.parametrize(
    ("variables", "application", "message"),
    [
        ({"DESTINATIONS_BILLING_URL": "https://billing.example"}, None, "billing.url: https:// needs the `remote`"),
        ({"DESTINATIONS_BILLING_URL": "nats://127.0.0.1"}, None, "billing.url: nats:// needs the `nats`"),
        (
            {f"SUBSCRIPTIONS_ORDERS_{name}": value for name, value in SUBSCRIPTION.items()},
            None,
            "subscriptions.orders.url: kafka:// needs the `kafka`",
        ),
        ({}, _with_lookup, "billing: an EndpointLookup needs the `remote`"),
    ],
    ids=["http", "nats", "subscription", "lookup"],
)
async def test_an_embedded_worker_names_the_extra_before_it_connects(variables, application, message, monkeypatch):
    """`lifespan` outlasts an outage, so a later check would let the application start with a worker that cannot."""
    monkeypatch.setitem(sys.modules, "cryptography", None)
    for name, value in variables.items():
        monkeypatch.setenv(f"SEAPOST_{name}", value)
    parts = [seapost.Inbox("mail"), *([application()] if application else [])]
    with pytest.raises(InvalidSetting, match=message):
        async with Worker(*parts, dsn=f"host=127.0.0.1 port={free_port()}").lifespan():
            pass


@pytest.mark.scenario
@pytest.mark.parametrize(("name", "hidden"), [("orbit", "seapost"), ("oceanway", "cryptography")])
def test_a_products_command_and_console_name_its_server_extra(name, hidden):
    """The command prints one line, and an import ends with it."""

    def errors_of(code, *arguments):
        command = [sys.executable, "-c", f"import sys; sys.modules.update({hidden}=None, jwt=None); {code}", *arguments]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode
        return done.stderr.splitlines()

    remedy = f"needs the `server` extra: install `seapost` and `seapost-{name}[server]` in one command"
    [line] = errors_of(f"from {name}.cli.main import main; main()", "doctor")
    assert line.startswith(f"{name}: This command {remedy}")
    assert remedy in errors_of(f"import {name}.console")[-1]


@pytest.mark.scenario
def test_a_producer_and_its_workers_import_no_httpx(tmp_path, empty_database):
    """`migrate --app`, `append`, `seapost dispatch` and `Worker`, each in a new interpreter."""
    (tmp_path / "app.py").write_text(APP)
    (tmp_path / "httpx.py").write_text("raise SystemExit('httpx was imported')")
    environment = os.environ | {
        "PATH": str(BIN),
        "PYTHONPATH": os.pathsep.join([str(tmp_path), *filter(None, [os.environ.get("PYTHONPATH")])]),
        "SEAPOST_DATABASE_DSN": empty_database.dsn,
    }
    options = {"cwd": tmp_path, "env": environment}
    connection = empty_database.connect(autocommit=True)
    connection.execute("create table invoices (order_id int)")
    subprocess.run(["seapost", "migrate", "--app", "app:shop"], check=True, **options)
    for order, command in enumerate(WORKERS):
        subprocess.run(["python", "-c", PRODUCER, str(order)], check=True, **options)
        with subprocess.Popen(command, **options) as worker:

            def is_billed(worker=worker, order=order):
                assert worker.poll() is None
                return connection.execute("select 1 from invoices where order_id = %s", (order,)).rowcount == 1

            try:
                eventually(is_billed, what="the invoice", deadline_seconds=60)
            finally:
                worker.send_signal(signal.SIGTERM)
        assert worker.returncode == 0
