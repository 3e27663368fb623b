"""An object that a second session saves is not lost, whichever of its tables the change is in."""

import pytest
from sqlalchemy import Column, ForeignKey, Integer, Table, Text
from sqlalchemy.orm import DeclarativeBase, Session, mapped_column, relationship

import seapost
from seapost.testing import Drained
from tests.tasks.test_lost_writes import Asked, run_all

pytestmark = pytest.mark.req("TSK-03")


class Base(DeclarativeBase):
    """Of the mapped classes."""


class Tag(Base):
    """Belongs to many documents."""

    __tablename__ = "tags"
    id = mapped_column(Integer, primary_key=True)


LINKS = Table("links", Base.metadata, Column("a", ForeignKey("documents.id")), Column("b", ForeignKey("tags.id")))


class Document(Base):
    """Has the columns that an invoice inherits."""

    __tablename__ = "documents"
    id = mapped_column(Integer, primary_key=True)
    title = mapped_column(Text)
    tags = relationship(Tag, secondary=LINKS)


class Invoice(Document):
    """Has a table of its own."""

    __tablename__ = "invoices"
    id = mapped_column(ForeignKey("documents.id"), primary_key=True)


@pytest.mark.parametrize("is_saved", [True, False])
def test_a_change_to_an_inherited_column_or_a_collection(database, sessions, column, is_saved):
    """Neither writes the object's own table."""
    inbox, engine = seapost.Inbox("jobs"), sessions.kw["bind"]
    Base.metadata.create_all(engine)
    with Session(engine) as session, session.begin():
        session.add_all([Invoice(id=1), Tag(id=1)])

    @inbox.effect(Asked, concurrency=1)
    def _(event):
        with Session(engine) as session:
            tag, invoice = session.get(Tag, 1), session.get(Invoice, 1)
            invoice.tags.append(tag) if event.program == "tag" else setattr(invoice, "title", "May")
        if is_saved:
            with Session(engine) as session, session.begin():
                session.add(invoice)

    assert run_all(database, inbox, ["tag", "title"]) == Drained(
        acknowledged=2 * is_saved, quarantined=2 * (not is_saved)
    )
    assert column("select title from documents join links on a = id") == ["May"] * is_saved
