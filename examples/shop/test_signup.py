"""The usual tests of a FastAPI service: one database, and a transaction for each test that is rolled back."""

from collections.abc import Iterator
from email.message import EmailMessage
from http import HTTPStatus
from unittest.mock import patch

import pytest
from fastapi.testclient import TestClient
from sqlalchemy import Engine, create_engine
from sqlalchemy.orm import Session

from examples.shop.signup import Base, app, application, mail, sessions
from seapost.runtime import migrate
from seapost.testing import DatabaseServer, run_until_idle

client = TestClient(app)  # outside `with`, it starts no lifespan and so no worker


@pytest.fixture(scope="module")
def engine(seapost_server: DatabaseServer) -> Iterator[Engine]:
    """Give a database with the service's tables, and Seapost's schema and routes."""
    database = seapost_server.create()
    migrate(database.dsn, applications=[application])
    engine = create_engine(database.url())
    Base.metadata.create_all(engine)
    yield engine
    engine.dispose()
    seapost_server.drop(database)


@pytest.fixture
def session(engine: Engine) -> Iterator[Session]:
    """Join all sessions to a transaction that is rolled back."""
    with engine.connect() as connection, connection.begin() as transaction:
        sessions.configure(bind=connection, join_transaction_mode="create_savepoint")
        with sessions() as session:
            yield session
        transaction.rollback()


@pytest.fixture
def sent() -> Iterator[list[EmailMessage]]:
    """Collect the mails instead of sending them."""
    messages: list[EmailMessage] = []
    with patch("smtplib.SMTP") as smtp:
        smtp.return_value.__enter__.return_value.send_message = messages.append
        yield messages


def test_a_new_user_gets_a_mail(session: Session, sent: list[EmailMessage]) -> None:
    """`run_until_idle` does what the worker would, inside the test's transaction."""
    assert client.post("/users", json={"email": "ada@example.com"}).status_code == HTTPStatus.CREATED
    run_until_idle(session, mail)
    assert [message["To"] for message in sent] == ["ada@example.com"]


def test_a_refused_sign_up_sends_no_second_mail(session: Session, sent: list[EmailMessage]) -> None:
    """The address is free again, because the other test was rolled back."""
    answers = [client.post("/users", json={"email": "ada@example.com"}).status_code for _ in range(2)]
    run_until_idle(session, mail)
    assert (answers, len(sent)) == ([HTTPStatus.CREATED, HTTPStatus.CONFLICT], 1)
