"""Passes on to `status` that a consumer reports a running function as overdue (DLV-23)."""

import re
from contextlib import suppress

from seapost.dispatcher.context import Context
from seapost.dispatcher.request import Outcomes
from seapost.model.outcome import Retryable
from seapost.store import health


async def note_overdue(context: Context, running: Outcomes) -> bool:
    """Whether all these functions are overdue. Only then does an answer have a message, which is a file and line."""
    found = [(claim, one.message) for claim, one in running if isinstance(one, Retryable) and one.message]
    for claim, location in found[:1]:
        with suppress(Exception):  # the next call tries again, and the heartbeat logs a failing database
            async with context.session() as connection:
                await health.note_overdue(connection, context.owner, claim, re.sub(r"[^\w ./:-]", "?", location))
    return len(found) == len(running)
