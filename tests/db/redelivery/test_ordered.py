"""Later generations respect per-key ordering."""

import json

import pytest

from tests.kit import builders, old_events
from tests.kit.builders import BILLING, PLACED, SEARCH
from tests.kit.clock import Clock
from tests.kit.redelivery import WITH_AUDIT, Jobs, archive_all, purge

pytestmark = pytest.mark.req("RTY-07", "KEY-01")
ORDER = "select seapost.destination_set_ordered_v1(%s, true, 'tester')"


def append(kernel, clock, *revisions):
    """Append revisions of one aggregate, with event IDs in the given order."""
    for revision in revisions:
        event_id = str(old_events.identifier(clock.advance(1)))
        kernel.append(builders.envelope(eventId=event_id, aggregate={"kind": "order", "id": "7", "revision": revision}))


def drain(kernel, destination=BILLING):
    """Acknowledge everything, and return the revisions of each claim."""
    batches = []
    while claims := kernel.claim(destination):
        batches.append([json.loads(claim.envelope)["aggregate"]["revision"] for claim in claims])
        assert kernel.acknowledge(*claims) == []
    return batches


async def test_redelivery_and_replay_keep_the_order_of_a_key(database, lean_kernel, tmp_path):
    """Redelivering a key's head unblocks it, and purged history goes before a live revision that is waiting."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    kernel.run(ORDER, BILLING)
    append(kernel, clock, 3, 1, 2)
    kernel.quarantine(kernel.claim_one())
    assert drain(kernel) == []
    await jobs.run()
    assert drain(kernel) == [[1], [2], [3]]
    archive_all(database, kernel, clock, tmp_path)
    assert purge(database).left == 3
    kernel.route("2", WITH_AUDIT)
    kernel.run(ORDER, "audit")
    append(kernel, clock, 4)
    await jobs.run("replay", destination="audit")
    assert drain(kernel, "audit") == [[1], [2], [3], [4]]


async def test_retirement_frees_a_blocked_key(database, lean_kernel):
    """Blocked deliveries are retired too, and the key works again when the route returns."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    kernel.run(ORDER, BILLING)
    append(kernel, clock, 1, 2, 3)
    kernel.quarantine(kernel.claim_one())
    kernel.route("2", {PLACED: (SEARCH,)})
    assert await jobs.run("retire", destination=BILLING) == 3
    kernel.route("3")
    append(kernel, clock, 4)
    assert drain(kernel) == [[4]]
