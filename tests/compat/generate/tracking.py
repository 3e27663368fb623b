"""The second application in the Seapost bundle from 0.2.0 on; `python tracking.py KEY:STATE[:DELAY_SECONDS]...`."""

import os
import sys
from datetime import UTC, datetime, timedelta

import psycopg

import seapost


class ParcelMoved(seapost.Event, type="parcel.moved@1", aggregate="parcel"):
    """A move of a parcel, which is named after the state in which its first delivery is saved."""

    state: str


application = seapost.Application("tracking")
application.route(ParcelMoved, seapost.Destination("moves", ordered=True), seapost.Destination("partner", webhook=True))
moves = seapost.Inbox("moves")


@moves.consumer(ParcelMoved)
def record(transaction, event, received):
    """Record the move; the table shows its order and any repetition."""
    if event.state == "damaged" and os.environ.get("TRACKING_OUTAGE"):
        raise seapost.Reject
    aggregate = received.aggregate
    transaction.execute("insert into moves (parcel, revision) values (%s, %s)", (aggregate.id, aggregate.revision))


if __name__ == "__main__":
    with psycopg.connect("user=postgres dbname=outbox") as connection:
        for key, state, *delay in (argument.split(":") for argument in sys.argv[1:]):
            not_before = datetime.now(UTC) + timedelta(seconds=int(delay[0])) if delay else None
            seapost.append(connection, ParcelMoved(state=state), key=key, revision="next", not_before=not_before)
