"""The application under test: a producer, and three consumers that each write one row per event."""

from dataclasses import dataclass, field

import seapost

ORDERED = {"search": True, "billing": False, "ledger": True}
"""The consumers by role. A role keeps its rows when its destination or consumer is renamed."""

FEED = "feed"
"""The stream destination."""

VIEW, VIEWS, NOTES = "orders", "views", "notes"
"""The projection, its destination, and the destination of every note."""

TABLE = """
create table public.applied (
    position int generated always as identity, role text, step int, key text, revision bigint, cents int)"""
"""It has no unique key, which could hide a duplicate."""
_INSERT = "insert into public.applied (role, step, key, revision, cents) values (%s, %s, %s, %s, %s)"

_ERRORS = {"reject": seapost.Reject, "retire": seapost.Retire, "crash": RuntimeError}

failed: set[tuple[str, int]] = set()
"""Each role and step for which a handler has raised."""

deployed: seapost.Application | None = None
"""What the `routes` commands load."""


@dataclass
class Release:
    """The names and routes in the application's code."""

    application: str = "shop"
    producer: str | None = None
    routed: set[str] = field(default_factory=lambda: {"search", "billing"})
    destinations: dict[str, str] = field(default_factory=lambda: {role: role for role in ORDERED})
    consumers: dict[str, str] = field(default_factory=lambda: {role: role for role in ORDERED})
    has_stream: bool = False
    feeds: dict[str, str] = field(default_factory=lambda: {"orders": FEED})
    """The destination of each stream."""
    names_producer: bool = False
    """The event class names it, as it must before a projection is added."""
    has_notes: bool = False
    view: int | None = None
    """The active version of the projection."""
    routes_view: bool = True

    def build(self) -> tuple[seapost.Application, type[seapost.Event]]:
        """A new event class too, because a class keeps the name of the first application that declares it."""
        event = _event_class("shop" if self.names_producer else None)
        application = seapost.Application(self.application, producer=self.producer)
        for role in sorted(self.routed):
            application.route(
                event, seapost.Destination(self.destinations[role], self.consumers[role], ordered=ORDERED[role])
            )
        for feed in self.feeds.values() if self.has_stream else ():
            application.route(event, seapost.Destination(feed, publish_only=True, ordered=True))
        if self.has_notes:
            application.route(OrderNoted, NOTES)
        if self.view and self.routes_view:
            _route_view(application, event, self.view)
        return application, event


class OrderNoted(seapost.Event, type="order.noted@1", producer="shop"):
    """It shares the revisions of its order with the changes."""

    step: int


def takes_notes(version: int) -> bool:
    """Whether a version of the projection handles notes as well as changes."""
    return version % 2 == 0


def subscriber(view: int | None = None, *, publishes: bool = False, roles=("search",)) -> seapost.Application:
    """The routes in the database of the stream's subscriber. Without `roles` it takes only notes."""
    application = seapost.Application("subscriber")
    for role in roles:
        application.route(OrderChanged, seapost.Destination(role, ordered=ORDERED[role]))
    if not roles:
        application.route(OrderNoted, seapost.Destination("search", ordered=True))
    if publishes:
        application.route(OrderChanged, seapost.Destination(FEED, publish_only=True, ordered=True))
    if view:
        _route_view(application, OrderChanged, view)
    return application


def _route_view(application: seapost.Application, changed: type[seapost.Event], version: int) -> None:
    for event in (changed, OrderNoted) if takes_notes(version) else (changed,):
        application.route(event, seapost.Destination(VIEWS, projection=seapost.ProjectionTarget(VIEW, str(version))))


def _event_class(producer: str | None) -> type[seapost.Event]:
    class OrderChanged(seapost.Event, type="order.changed@1", producer=producer):
        step: int
        amounts: dict[str, int]

    return OrderChanged


OrderChanged = _event_class("shop")


def inbox(role: str, consumer: str, destination: str, bugs: dict[tuple[str, int], str]) -> seapost.Inbox:
    """An inbox whose handler fails, after its write, for each (role, step) that is in `bugs` at that time."""
    built = seapost.Inbox(consumer, destination=destination)

    def row(event, received, cents):
        return role, event.step, received.aggregate.id, received.aggregate.revision, cents

    def fail(event):
        if bug := bugs.get((role, event.step)):
            failed.add((role, event.step))
            raise _ERRORS[bug](f"a bug\0 at step {event.step}")

    async def look_up(event):
        return dict(event.amounts)

    # The first two change their arguments, which must not show when a neighbour's failure makes them run again.
    async def index(transaction, event, prepared, received):
        await transaction.execute(_INSERT, row(event, received, prepared.pop("cents", 0)))
        fail(event)

    def bill(transaction, event, received):
        transaction.execute(_INSERT, row(event, received, event.amounts.pop("cents", 0)))
        fail(event)

    async def book(transaction, events, received):
        for event, one in zip(events, received, strict=True):
            await transaction.execute(_INSERT, row(event, one, event.amounts["cents"]))
            fail(event)

    decorator, handler = {
        "search": (built.consumer(OrderChanged, prepare=look_up), index),
        "billing": (built.consumer(OrderChanged), bill),
        "ledger": (built.batch(OrderChanged, several_per_key=True), book),
    }[role]
    decorator(handler)
    return built
