"""The application under test: every kind of consumer, each a destination of its own.

A consumer writes the event's number to the pipe ARRIVALS_FD when its last attempt begins.
"""

import asyncio
import os
import time

import seapost

WEBHOOKS = ("partner", "carrier")


class Job(seapost.Event, type="job.any@1"):
    """`fault` says how the first attempt fails, and `seconds` how long the last one takes."""

    number: int
    fault: str
    seconds: float
    text: str


def begin(event, received):
    """Fail as the event says, or report its arrival."""
    if event.fault == "error" and received.attempt_number == 1:
        raise ValueError(event.text)
    if event.fault == "retry" and received.attempt_number == 1:
        raise seapost.Retry(after_seconds=0.1)
    os.write(int(os.environ["ARRIVALS_FD"]), b"%d\n" % event.number)
    if event.fault == "reject":
        raise seapost.Reject


def statement(event, received):
    """Insert the event's row, or violate a constraint."""
    return "insert into handled values (%s)", [None if is_violation(event, received) else event.number]


def is_violation(event, received):
    """Whether this attempt fails in the database."""
    return event.fault == "sql" and received.attempt_number == 1


def handler(transaction, event, received):
    """A plain handler."""
    transaction.execute(*statement(event, received))
    begin(event, received)


async def async_handler(transaction, event, received):
    """An asynchronous handler."""
    await transaction.execute(*statement(event, received))
    begin(event, received)


def effect(event, received):
    """A plain effect, which may be slow."""
    begin(event, received)
    time.sleep(event.seconds)


async def async_effect(event, received):
    """An asynchronous effect, which may be slow."""
    begin(event, received)
    await asyncio.sleep(event.seconds)


HANDLERS = {"billing": handler, "stock": async_handler}
EFFECTS = {"mail": effect, "push": async_effect}
EVENTS = {name: type(name.title(), (Job,), {}, type=f"job.{name}@1") for name in (*HANDLERS, *EFFECTS, *WEBHOOKS)}

shop = seapost.Application("shop")
inboxes = [seapost.Inbox(name) for name in (*HANDLERS, *EFFECTS)]
for inbox in inboxes:
    shop.route(EVENTS[inbox.name], inbox)
    if inbox.name in HANDLERS:
        inbox.consumer(EVENTS[inbox.name])(HANDLERS[inbox.name])
    else:
        inbox.effect(EVENTS[inbox.name])(EFFECTS[inbox.name])
for name in WEBHOOKS:
    shop.route(EVENTS[name], seapost.Destination(name, webhook=True))
