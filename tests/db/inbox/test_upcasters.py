"""One handler takes several versions of an event."""

from types import SimpleNamespace

import pytest

import seapost
from seapost.model.errors import InvalidSetting
from seapost.projections.folded import Folded
from seapost.testing import run_until_idle

pytestmark = pytest.mark.req("SET-39")


class Euros(seapost.Event, type="paid@1"):
    """The first version."""

    euros: int


class NotedEuros(Euros, type="paid@1"):
    """The first version at a newer producer."""

    note: str | None = None


class Dimes(seapost.Event, type="paid@2"):
    """The second version."""

    dimes: int


class Cents(seapost.Event, type="paid@3"):
    """The version that the handler takes."""

    cents: int


def produce(database, destination, *events):
    """Route all versions and append the events."""
    shop = seapost.Application("shop")
    for kind in (Euros, Dimes, Cents):
        shop.route(kind, destination)
    database.route(shop)
    with database.connect() as connection:
        seapost.append_many(connection, map(seapost.prepare, events))


@pytest.mark.parametrize("kind", ["consumer", "batch", "effect", "projection"])
def test_a_chain_of_upcasters_reaches_one_handler(database, kind):
    """The producer accepts each receipt, so it names the original version and bytes, unknown field included."""
    seen, view = [], seapost.Projection("books", "1")
    inbox = view.inbox if kind == "projection" else seapost.Inbox("books")

    def note(event, received):
        seen.append((received.schema_version, event.cents))

    inbox.upcaster(Euros, Dimes)(lambda old: Dimes(dimes=old.euros * 10))
    if kind == "consumer":
        inbox.consumer(Cents)(lambda _transaction, event, received: note(event, received))
    elif kind == "batch":
        inbox.batch(Cents)(lambda _transaction, events, received: list(map(note, events, received, strict=False)))
    elif kind == "effect":
        inbox.effect(Cents)(note)
    else:
        view.on_many(Cents)(lambda _transaction, items: note(items[0].event, items[0].received))
    inbox.upcaster(Dimes, Cents)(lambda old: Cents(cents=old.dimes * 10))
    if kind == "projection":
        view.register(database.connect(autocommit=True), actor="ann")
    destination = seapost.Destination("books", projection=inbox.projection)
    produce(database, destination, NotedEuros(euros=1, note="new"), Dimes(dimes=2), Cents(cents=3))
    assert run_until_idle(database, inbox).acknowledged == 3
    assert set(seen) == {("1", 100), ("2", 20), ("3", 3)}


def test_a_faulty_upcaster_delays_only_its_events(database):
    """An invalid or missing result is the consumer's bug, so the event is retried."""
    inbox = seapost.Inbox("books")
    inbox.consumer(Cents)(lambda _transaction, _event: None)
    inbox.upcaster(Euros, Cents)(lambda _old: Cents(cents="many"))
    inbox.upcaster(Dimes, Cents)(lambda _old: None)
    produce(database, "books", Euros(euros=1), Dimes(dimes=2), Cents(cents=3))
    drained = run_until_idle(database, inbox, attempts_max=1)
    assert (drained.acknowledged, drained.waiting, drained.quarantined) == (1, 2, 0)


def test_ambiguous_and_circular_upcasters_are_refused():
    """Both mistakes show before any event is delivered."""
    inbox = seapost.Inbox("books")
    inbox.upcaster(Euros, Dimes)(lambda old: old)
    inbox.upcaster(Dimes, Euros)(lambda old: old)
    with pytest.raises(InvalidSetting, match="already has"):
        inbox.consumer(Euros)(lambda _transaction, _event: None)
    with pytest.raises(InvalidSetting, match="lead to no handler"):
        inbox.close()


def test_a_rebuild_upcasts_and_names_the_stored_version():
    """Its receipt must equal the one that a delivery of the same event gets."""
    inbox = seapost.Inbox("books")
    inbox.consumer(Cents)(lambda _transaction, _event: None)
    inbox.upcaster(Euros, Cents)(lambda old: Cents(cents=old.euros * 100))
    prepared = seapost.prepare(NotedEuros(euros=2, note="new"))
    stored = SimpleNamespace(event_id=prepared.event_id, envelope=prepared.envelope, digest=bytes(32))
    item = Folded.open(stored, inbox.handlers)
    assert (item.event, item.subject.event_type) == (Cents(cents=200), "paid@1")
