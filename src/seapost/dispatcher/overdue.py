"""Stores that a function is *overdue*, so that `seapost status` can show where it hangs (DLV-23).

Python cannot stop a thread, so a synchronous function may run on after its timeout. The consumer then answers that the
function still runs, and adds the file and line that it has reached.

`loop.py` repeats a request for as long as its functions run, and calls `note_overdue` with these answers. If all of
them are overdue, they may never end, so the loop stops counting them against the destination's capacity.
"""

import re
from contextlib import suppress

from seapost.dispatcher.context import Context
from seapost.dispatcher.request import Outcomes
from seapost.model.outcome import Retryable
from seapost.store import health


async def note_overdue(context: Context, running: Outcomes) -> bool:
    """Store the location of the first overdue function, and return whether all these functions are overdue.

    An answer that a function still runs has a message only if that function is overdue.
    """
    found = [(claim, one.message) for claim, one in running if isinstance(one, Retryable) and one.message]
    for claim, location in found[:1]:
        with suppress(Exception):  # the next request tries again, and the heartbeat logs a failing database
            async with context.session() as connection:
                await health.note_overdue(connection, context.owner, claim, re.sub(r"[^\w ./:-]", "?", location))
    return len(found) == len(running)
