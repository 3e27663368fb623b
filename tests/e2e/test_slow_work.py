"""Slow work at the shipped settings, on two processes."""

import socketserver
import threading
import time
from collections import Counter
from contextlib import contextmanager

import pytest

import seapost
from tests.kit.eventually import eventually

pytestmark = pytest.mark.req("DLV-23", "DLV-24")

JOB_SECONDS, MAILS = 33, 300
MODULE = """
import socket, time
from seapost import Application, Event, Inbox

class Mail(Event, type="mail@1"):
    name: str

class Export(Event, type="export@1"):
    name: str

class Statements(Event, type="statements@1"):
    name: str

class Quick(Event, type="quick@1"):
    name: str

inbox = Inbox("billing")
application = Application("shop")
for kind in (Mail, Export, Statements, Quick):
    application.route(kind, "billing")

def note(name):
    with open("started", "a") as file:
        print(name, file=file)

@inbox.effect(Mail)
def mail(event):
    with socket.create_connection(("127.0.0.1", {port})) as relay:
        relay.sendall(event.name.encode())
        assert relay.recv(2) == b"ok"

@inbox.consumer(Export)
def export(transaction, event):
    note(event.name)
    time.sleep({seconds})
    transaction.execute("insert into public.invoice values (%s)", (event.name,))

@inbox.effect(Statements)
def statements(event):
    note(event.name)
    time.sleep({seconds})

@inbox.consumer(Quick)
def quick(transaction, event):
    transaction.execute("insert into public.invoice values (%s)", (event.name,))
"""
STATES = "select status, count(*) from seapost.outbox_deliveries group by 1"


@contextmanager
def relay():
    """Takes ten mails a second, however many connections wait."""
    received, turn = [], threading.Lock()

    class Session(socketserver.BaseRequestHandler):
        def handle(self):
            name = self.request.recv(100).decode()
            with turn:
                time.sleep(0.1)
                received.append(name)
            self.request.sendall(b"ok")

    class Server(socketserver.ThreadingTCPServer):
        request_queue_size, daemon_threads = 1_024, True

    with Server(("127.0.0.1", 0), Session) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_address[1], received
        server.shutdown()


@pytest.mark.scenario
@pytest.mark.timeout(JOB_SECONDS + 240)
def test_long_jobs_and_a_backlog_of_mails_run_once_beside_quick_events(shop):
    """No attempt fails, and `status` shows the jobs as running and the destination as healthy."""
    with relay() as (port, received):
        (shop.folder / "work.py").write_text(source := MODULE.format(port=port, seconds=JOB_SECONDS))
        exec(source, work := {"__name__": "work"})  # noqa: S102 - the text above
        shop.done("routes", "apply", "work:application")

        def append(kind, *names):
            with shop.producer.connect() as connection:
                return [seapost.append(connection, work[kind](name=name)) for name in names]

        def invoices():
            return Counter(row[0] for row in shop.invoices.execute("select * from public.invoice"))

        with shop.start("dispatch", "--app", "work:inbox") as one, shop.start("dispatch", "--app", "work:inbox") as two:
            one.logged("dispatcher.started")
            two.logged("dispatcher.started")
            jobs = append("Export", "export") + append("Statements", "statements")
            append("Mail", *map(str, range(MAILS)))
            for step in range(1, 5):
                eventually(lambda step=step: len(received) >= MAILS * step // 8, deadline_seconds=90)
                append("Quick", f"quick-{step}")
                eventually(lambda step=step: f"quick-{step}" in invoices())
            assert "export" not in invoices()
            [status] = shop.done("status")["destinations"]
            assert status["diagnosis"]["severity"] == "ok"
            assert {str(job) for job in jobs} <= {running["eventId"] for running in status["running"]}
            done = [("acknowledged", MAILS + 6)]
            eventually(lambda: shop.connection.execute(STATES).fetchall() == done, deadline_seconds=JOB_SECONDS + 90)
    assert Counter(received) == Counter(map(str, range(MAILS)))
    assert sorted((shop.folder / "started").read_text().split()) == ["export", "statements"]
    assert invoices() == Counter(["export", *(f"quick-{step}" for step in range(1, 5))])
    failed = "select count(*) from seapost.outbox_delivery_attempt_finishes where normalized_error_code <> 'deferred'"
    assert shop.connection.execute(failed).fetchone() == (0,)
