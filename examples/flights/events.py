"""Two event types and their routes."""

import seapost

PUNCTUALITY = "punctuality"
MILEAGE = "mileage"
STREAM = "flights"


class FlightCompleted(seapost.Event, type="flight.completed@1", producer="flights"):
    """A flight left New York; one that was diverted has no recorded arrival, and so no arrival delay."""

    carrier: str
    origin: str
    destination: str
    distance_miles: int
    tailnum: str | None = None
    arrival_delay_minutes: int | None = None


class FlightCancelled(seapost.Event, type="flight.cancelled@1", producer="flights"):
    """A flight never left."""

    carrier: str
    origin: str
    destination: str


application = seapost.Application("flights")
application.route(FlightCompleted, PUNCTUALITY, MILEAGE)
application.route(FlightCancelled, PUNCTUALITY)


def routes_to(destination: seapost.Destination) -> seapost.Application:
    """The routes of one database that has a single destination, as the producer and subscribers of a stream do."""
    one = seapost.Application("flights")
    one.route(FlightCompleted, destination)
    if destination.name != MILEAGE:
        one.route(FlightCancelled, destination)
    return one
