"""What takes days in production, with the testing kit."""

from collections.abc import Callable
from datetime import UTC, datetime, timedelta

import psycopg

from examples.invoicing import app
from seapost.testing import FakeConsumer, TestDatabase, run_until_idle


def test_reminders_and_statements(make_seapost_database: Callable[..., TestDatabase]) -> None:
    """Only the unpaid invoice gets a reminder, at its new date, and only it is on the statement."""
    database, now = make_seapost_database(app.application), datetime.now(UTC)
    webhooks = FakeConsumer("webhooks", webhook=app.endpoints)
    with psycopg.connect(database.dsn) as transaction:
        transaction.execute(app.TABLES)
        app.register(transaction, "acme", "https://acme.example/hooks", ["invoice.overdue", "statement.ready"])
        app.issue(transaction, "paid", "acme", 100, now + timedelta(days=1))
        app.issue(transaction, "open", "acme", 250, now + timedelta(days=1))
        app.pay(transaction, "paid")
        app.move_due_date(transaction, "open", now + timedelta(days=40))

    def sent(topic: str, field: str) -> list[object]:
        return [event.data[field] for event in webhooks.events(app.Notified) if event.topic == topic]

    run_until_idle(database, app.billing, webhooks, advance="tick")
    assert (sent("statement.ready", "cents"), sent("invoice.overdue", "invoice")) == ([250], [])
    run_until_idle(database, app.billing, webhooks, advance=timedelta(days=41))
    assert sent("invoice.overdue", "invoice") == ["open"]
