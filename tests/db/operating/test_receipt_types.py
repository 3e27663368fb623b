"""Receipts of projections and custom types, written by real inboxes, are never reported as faults."""

import pytest

from seapost.contracts.verification import verify_acknowledgement
from tests.kit import accounts, builders, deciding
from tests.kit.kernel import Kernel
from tests.kit.parcels import parcels

pytestmark = pytest.mark.req("DLV-19")


async def _deliver(database, kernel, inbox):
    claim = kernel.claim_one(inbox.destination)
    async with deciding.running(database, inbox) as running:
        [outcome] = await running.receive(claim)
    receipt = verify_acknowledgement(deciding.RECEIPTS, claim, outcome)
    assert kernel.acknowledge(claim, receipts=[receipt.candidate], receipt_type=receipt.receipt_type) == []
    return claim.fence.event_id


async def _states(operator, event_id):
    return [one.receipt.state for one in (await operator.event_history(event_id)).deliveries]


async def test_a_projections_receipt(database, strict_database, operator, operator_with):
    """It can be missing only from a database that holds the projection, whatever else the consumer stores."""
    accounts.prepare_database(database, "1")
    kernel, events = Kernel(database.connect(autocommit=True)), []
    for revision in (1, 2):
        kernel.append(accounts.moved("a", revision))
        events.append(await _deliver(database, kernel, accounts.accounts().inbox))
    kept, lost = events
    kernel.run("set session_replication_role = replica")
    kernel.run("delete from seapost.inbox_receipt where event_id = %s", lost)
    assert await _states(operator, kept) == ["verified"]
    assert await _states(operator, lost) == ["missing"]

    other = Kernel(strict_database.connect(autocommit=True))
    other.run("set session_replication_role = replica")
    other.run(
        "insert into seapost.inbox_receipt (event_id, committed_at, event_digest, consumer, receipt_ref,"
        " receipt_candidate) values (%s, now(), sha256(''), %s, 'ref', '{}')",
        builders.new_event_id(),
        accounts.CONSUMER,
    )
    assert await _states(operator_with(consumer={"dsn": strict_database.dsn}), kept) == ["recomputed"]


async def test_custom_receipts(database, strict_database, operator, operator_with):
    """A handler's and a projection's own types verify without their classes, but only from the stored copy."""
    deciding.prepare_database(database)
    kernel, projection = Kernel(database.connect(autocommit=True)), parcels()
    projection.register(kernel.connection, actor="tester")
    kernel.activate("1", deciding.DEFINITIONS["1"])
    kernel.append(deciding.claim(aggregate=("a", 1)).envelope)
    for inbox in (deciding.Judge().inbox(), projection.inbox):
        event_id = await _deliver(database, kernel, inbox)
    assert await _states(operator, event_id) == ["verified"] * 2
    assert await _states(operator_with(consumer={"dsn": strict_database.dsn}), event_id) == ["unverified"] * 2
