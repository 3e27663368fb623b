"""The application. Each function runs in its caller's transaction."""

import base64
import secrets
from collections.abc import Sequence
from datetime import datetime
from typing import Any, Final

import psycopg

import seapost
from seapost.runtime import Worker, load_settings

Transaction = psycopg.Connection[Any]

TABLES: Final = """
create table invoice (
    id text primary key, customer text not null, cents int not null, due_at timestamptz not null,
    paid bool not null default false);
create table endpoint (
    id int generated always as identity primary key, customer text not null, url text not null,
    secrets text[] not null, types text[] not null, enabled bool not null default true);
"""


class InvoiceDue(seapost.Event, type="invoice.due@1"):
    """Waits until the due date, unless the invoice is paid first."""

    invoice_id: str
    due_at: datetime


class MonthBegan(seapost.Event, type="month.began@1"):
    """A tick of the schedule."""

    month: str


class Notified(seapost.Event, type="customer.notified@1"):
    """One webhook for one endpoint, so that a retry reaches no other."""

    endpoint_id: int
    topic: str
    data: dict[str, str | int]


def find_endpoint(transaction: Transaction, event: Notified) -> seapost.WebhookEndpoint | None:
    """Run at each attempt. The events of a disabled endpoint wait, and those of a deleted one end."""
    query = "select url, secrets, enabled from endpoint where id = %s"
    if (row := transaction.execute(query, [event.endpoint_id]).fetchone()) is None:
        raise seapost.Retire("the endpoint was deleted")
    url, keys, enabled = row
    body = {"type": event.topic, "data": event.data}
    return seapost.WebhookEndpoint(event.endpoint_id, url, keys, body=body) if enabled else None


def disable_endpoint(transaction: Transaction, endpoint: seapost.WebhookEndpoint) -> None:
    """Run when the endpoint answers 410. Its owner may be changing the URL at this moment."""
    transaction.execute("update endpoint set enabled = false where id = %s and url = %s", [endpoint.id, endpoint.url])


endpoints = seapost.EndpointLookup(find_endpoint, on_gone=disable_endpoint)

application = seapost.Application("invoicing")
application.route(InvoiceDue, "billing")
application.route(MonthBegan, "billing")
application.route(Notified, seapost.Destination("webhooks", webhook=endpoints, tenant_concurrency=4))
application.periodic("statements", "0 6 1 * *", lambda tick: MonthBegan(month=f"{tick:%Y-%m}"))

billing = seapost.Inbox("billing")


def worker(dsn: str, allow_networks: Sequence[str] = ()) -> Worker:
    """Deliver, run the schedule, give up on a webhook after three days, and delete finished events after a week."""
    webhooks = {"backoff_max_seconds": 6 * 3_600, "retire_after_seconds": 3 * 86_400, "allow_networks": allow_networks}
    settings = load_settings({"database": {"dsn": dsn}, "destinations": {"webhooks": webhooks}})
    return Worker(application, billing, settings=settings, delete_after_days=7)


def register(transaction: Transaction, customer: str, url: str, types: Sequence[str]) -> str:
    """Add an endpoint for some types of webhook, and return its secret. Raises if the URL is malformed."""
    secret = "whsec_" + base64.b64encode(secrets.token_bytes(32)).decode()
    seapost.WebhookEndpoint(customer, url, [secret])
    query = "insert into endpoint (customer, url, secrets, types) values (%s, %s, %s, %s)"
    transaction.execute(query, [customer, url, [secret], list(types)])
    return secret


def notify(transaction: Transaction, customer: str, topic: str, **data: str | int) -> None:
    """Append one event for each of the customer's enabled endpoints that wants this type."""
    query = "select id from endpoint where customer = %s and %s = any (types) and enabled"
    for (endpoint_id,) in transaction.execute(query, [customer, topic]).fetchall():
        # With the customer as the tenant, an endpoint that hangs would use up the limit of the customer's others.
        tenant = seapost.Tenant("organization", f"endpoint-{endpoint_id}", "main")
        seapost.append(transaction, Notified(endpoint_id=endpoint_id, topic=topic, data=data), tenant=tenant)


def issue(transaction: Transaction, invoice_id: str, customer: str, cents: int, due_at: datetime) -> None:
    """Create an invoice and its reminder."""
    transaction.execute("insert into invoice values (%s, %s, %s, %s)", [invoice_id, customer, cents, due_at])
    reminder = InvoiceDue(invoice_id=invoice_id, due_at=due_at)
    seapost.append(transaction, reminder, name=f"due:{invoice_id}", not_before=due_at)
    notify(transaction, customer, "invoice.issued", invoice=invoice_id, cents=cents)


def move_due_date(transaction: Transaction, invoice_id: str, due_at: datetime) -> None:
    """Replace the reminder."""
    transaction.execute("update invoice set due_at = %s where id = %s", [due_at, invoice_id])
    reminder = InvoiceDue(invoice_id=invoice_id, due_at=due_at)
    seapost.replace(transaction, reminder, name=f"due:{invoice_id}", not_before=due_at)


def pay(transaction: Transaction, invoice_id: str) -> None:
    """Record the payment and cancel the reminder."""
    query = "update invoice set paid = true where id = %s and not paid returning customer"
    for (customer,) in transaction.execute(query, [invoice_id]).fetchall():
        seapost.cancel(transaction, name=f"due:{invoice_id}")
        notify(transaction, customer, "invoice.paid", invoice=invoice_id)


@billing.consumer(InvoiceDue)
def remind(transaction: Transaction, event: InvoiceDue) -> None:
    """Check the invoice, because a payment or a new due date may come too late to cancel this event."""
    query = "select customer from invoice where id = %s and due_at = %s and not paid for share"
    for (customer,) in transaction.execute(query, [event.invoice_id, event.due_at]).fetchall():
        notify(transaction, customer, "invoice.overdue", invoice=event.invoice_id)


@billing.consumer(MonthBegan)
def send_statements(transaction: Transaction, event: MonthBegan) -> None:
    """Tell each customer what is unpaid."""
    query = "select customer, sum(cents) from invoice where not paid group by customer"
    for customer, cents in transaction.execute(query).fetchall():
        notify(transaction, customer, "statement.ready", month=event.month, cents=cents)
