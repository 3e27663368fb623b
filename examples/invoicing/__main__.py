"""`python -m examples.invoicing`: two customers with four endpoints, of which one fails twice and one is gone."""

import asyncio
import json
import tempfile
from collections import defaultdict
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from typing import Final

import psycopg

from examples.invoicing import app
from seapost.database import EmbeddedServer
from seapost.runtime import apply_routes, configure_logging, migrate

ENDPOINTS: Final = {
    "/acme/books": ["invoice.issued", "invoice.paid", "invoice.overdue", "statement.ready"],
    "/acme/chat": ["invoice.overdue"],
    "/acme/crm": ["invoice.issued"],
    "/zeta/books": ["invoice.issued"],
}
EXPECTED: Final = {
    "/acme/books": ["invoice.issued a-1", "invoice.issued a-2", "invoice.overdue a-2", "invoice.paid a-1"],
    "/acme/chat": ["invoice.overdue a-2"],
    "/acme/crm": ["invoice.issued a-1", "invoice.issued a-2"],
    "/zeta/books": ["invoice.issued z-1"],
}

refusals: dict[str, list[int]] = {"/acme/crm": [500, 500], "/zeta/books": [410]}
accepted: dict[str, list[str]] = defaultdict(list)


class Customers(BaseHTTPRequestHandler):
    """Stands in for the customers' servers. A real one also verifies the signature."""

    def do_POST(self) -> None:
        """Accept a webhook, unless a refusal is left."""
        body = json.loads(self.rfile.read(int(self.headers["content-length"])))
        try:
            self.send_response_only(refusals[self.path].pop())
        except LookupError:
            accepted[self.path].append(f"{body['type']} {body['data'].get('invoice')}")
            self.send_response_only(204)
        self.end_headers()


async def play(dsn: str, url: str) -> None:
    """Issue three invoices, pay one, move one's due date, and enable the gone endpoint again."""
    now = datetime.now(UTC)
    with psycopg.connect(dsn) as transaction:
        transaction.execute(app.TABLES)
        for path, types in ENDPOINTS.items():
            app.register(transaction, path.split("/")[1], url + path, types)
        for invoice_id, customer in (("a-1", "acme"), ("a-2", "acme"), ("z-1", "zeta")):
            app.issue(transaction, invoice_id, customer, 1_000, now + timedelta(days=30))
    with psycopg.connect(dsn) as transaction:
        app.pay(transaction, "a-1")
        app.move_due_date(transaction, "a-2", now)
    with psycopg.connect(dsn, autocommit=True) as connection:
        # Private addresses are refused unless they are listed.
        async with app.worker(dsn, allow_networks=["127.0.0.1"]), asyncio.timeout(60):
            await until(lambda: connection.execute("update endpoint set enabled = true where not enabled").rowcount)
            print("zeta's endpoint answered 410, was disabled, and is enabled again")
            owed = "select from seapost.outbox_deliveries where destination = 'webhooks' and delivered_at is null"
            await until(lambda: accepted["/acme/chat"] and not connection.execute(owed).rowcount)


async def until(condition: Callable[[], object]) -> None:
    """Poll."""
    while not condition():  # noqa: ASYNC110
        await asyncio.sleep(0.05)


def main() -> None:
    """Run on a temporary database, and compare what each endpoint has accepted."""
    configure_logging("error")
    with tempfile.TemporaryDirectory() as folder, ThreadingHTTPServer(("127.0.0.1", 0), Customers) as customers:
        Thread(target=customers.serve_forever, daemon=True).start()
        Path(folder).chmod(0o755)  # as root, the server runs as a user of its own
        with EmbeddedServer(Path(folder) / "data", durable=False) as server:
            migrate(server.dsn())
            apply_routes(app.application, server.dsn())
            asyncio.run(play(server.dsn(), f"http://127.0.0.1:{customers.server_port}"))
        customers.shutdown()
    found = {path: sorted(accepted[path]) for path in ENDPOINTS}
    for path, webhooks in found.items():
        print(f"{path}: {', '.join(webhooks)}")
    print(f"webhooks={sum(map(len, found.values()))} as_expected={found == EXPECTED}")
    raise SystemExit(found != EXPECTED)


if __name__ == "__main__":
    main()
