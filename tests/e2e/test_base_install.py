"""A plain producer and worker need no extra. `make verify WHAT=install` repeats this where none is installed."""

import os
import signal
import subprocess
import sys
import tomllib

import pytest

from seapost.model.errors import InvalidSetting
from seapost.transport import HttpTransport
from tests.kit.documents import BIN, ROOT
from tests.kit.eventually import eventually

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
WORKERS = (
    ["seapost", "dispatch", "--app", "app:billing"],
    ["python", "-c", "import app, seapost.runtime; seapost.runtime.Worker(app.shop, app.billing).run()"],
)


def test_httpx_is_an_extra_that_a_supplied_transport_asks_for(monkeypatch):
    """The error gives the command that installs it."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    assert [line for line in project["dependencies"] if line.partition(">")[0] == "httpx"] == []
    monkeypatch.setitem(sys.modules, "httpx", None)
    with pytest.raises(InvalidSetting, match=r"transport=.* needs the `httpx` extra: pip install 'seapost\[httpx\]'"):
        HttpTransport("https://billing.example", transport=object())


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
