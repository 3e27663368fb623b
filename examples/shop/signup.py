"""A whole service in one file: it stores a sign-up, and its worker sends the welcome mail."""

import os
import smtplib
from collections.abc import AsyncGenerator, Iterator
from contextlib import asynccontextmanager
from email.message import EmailMessage
from http import HTTPStatus
from typing import Annotated

from fastapi import Depends, FastAPI, HTTPException
from pydantic import BaseModel, Field
from sqlalchemy import create_engine
from sqlalchemy.exc import IntegrityError
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, sessionmaker

import seapost
from seapost.adapters.sqlalchemy import append
from seapost.runtime import Worker, database_url


class Base(DeclarativeBase):
    """Tables of this service."""


class User(Base):
    """A person who has signed up."""

    __tablename__ = "users"

    id: Mapped[int] = mapped_column(primary_key=True)
    email: Mapped[str] = mapped_column(unique=True)


class NewUser(BaseModel):
    """Body of `POST /users`."""

    email: Annotated[str, Field(pattern=r"^[^@\s,]+@[^@\s,]+$", max_length=254)]


class SignedUp(seapost.Event, type="user.signed_up@1"):
    """A user has signed up. The address stays in their row, where it can be deleted."""

    user_id: int


sessions = sessionmaker()
mail = seapost.Inbox("mail")
application = seapost.Application("accounts")
application.route(SignedUp, mail)


@mail.effect(SignedUp)
def send_welcome(event: SignedUp) -> None:
    """Send the mail, unless the user has been deleted since. After an exception, the worker tries again."""
    with sessions() as session:
        user = session.get(User, event.user_id)
    if user is not None:
        message = EmailMessage()
        message["From"], message["To"], message["Subject"] = "shop@example.com", user.email, "Welcome"
        message.set_content("Thank you for signing up.")
        with smtplib.SMTP(os.environ.get("SMTP_HOST", "localhost:1025"), timeout=10) as server:
            server.send_message(message)


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncGenerator[None]:
    """Connect, and deliver events for as long as the service runs."""
    engine = create_engine(database_url("postgresql+psycopg"))
    sessions.configure(bind=engine)
    Base.metadata.create_all(engine)
    async with Worker(application, mail).lifespan():
        yield
    engine.dispose()


def get_session() -> Iterator[Session]:
    """The session of one request."""
    with sessions() as session:
        yield session


app = FastAPI(title="Accounts", lifespan=lifespan)


@app.post("/users", status_code=HTTPStatus.CREATED)
def sign_up(new: NewUser, session: Annotated[Session, Depends(get_session)]) -> None:
    """Store the user and the event with one commit."""
    session.add(user := User(email=new.email))
    try:
        session.flush()
    except IntegrityError:
        raise HTTPException(HTTPStatus.CONFLICT, "This address has already signed up.") from None
    append(session, SignedUp(user_id=user.id))
    session.commit()
