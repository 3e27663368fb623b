"""Redelivery jobs for tests, run with only the operator's rights."""

from uuid import uuid4

from seapost.cli.main import run
from seapost.upkeep.redelivery import RedeliveryOptions, Selection, preview_redelivery, run_redelivery
from seapost.upkeep.retention import Retention
from tests.kit import archives, old_events
from tests.kit.builders import BILLING, PLACED, SEARCH, SHIPPED

SMALL = RedeliveryOptions(batch_size=2, wait_seconds=0)
WITH_AUDIT = {PLACED: (BILLING, "audit"), SHIPPED: (BILLING, SEARCH)}
WITHOUT_SEARCH = {PLACED: (BILLING,), SHIPPED: (BILLING,)}


class Jobs:
    """One operator's session, which is also the consumer connection."""

    def __init__(self, connection):
        self.connection = connection

    @classmethod
    async def open(cls, database):
        """Connect as the operator role."""
        return cls(await database.connect_async("operator", autocommit=True))

    async def preview(self, kind="redeliver", **selection):
        """Preview a job."""
        return await preview_redelivery(self.connection, kind, Selection(**selection), consumer=self.connection)

    async def start(self, preview, **changes):
        """Run a preview in batches of two."""
        arguments = {"key": uuid4().hex, "case": "INC-1", "actor": "ada", "options": SMALL} | changes
        return await run_redelivery(self.connection, preview, consumer=self.connection, **arguments)

    async def run(self, kind="redeliver", **selection):
        """Run a job, which must do what its preview said; return the number of deliveries."""
        preview = await self.preview(kind, **selection)
        job = await self.start(preview)
        assert (job.state, job.processed) == ("finished", preview.total)
        return job.processed


def quarantined(kernel, count, event_type=PLACED, code="schema_invalid"):
    """Append events and quarantine them at billing."""
    event_ids = kernel.append_new(event_type, count)
    assert kernel.quarantine(*kernel.claim(), code=code) == []
    return event_ids


def claimed(kernel, destination=BILLING):
    """Claim what is due, and return its event IDs in order."""
    return sorted(claim.fence.event_id for claim in kernel.claim(destination))


def archive_all(database, kernel, clock, folder):
    """Let every event expire, then export and approve a real archive."""
    old_events.split(kernel)
    clock.advance(old_events.OLD.total_seconds())
    (sealed,) = archives.export(database, folder, before=clock.now)
    old_events.approve(kernel, kernel.value("select max(archive_id) from seapost.archives"))
    return sealed


def purge(database):
    """Purge the oldest partition."""
    return Retention(database.connect("keeper", autocommit=True), actor="tester").remove("event")


def retire(database, *event_ids, flags=()):
    """The exit code of retiring these events' deliveries to billing."""
    events = [f"--event={event_id}" for event_id in event_ids]
    return run(["destination", "retire", BILLING, *events, *flags, "--case=C", "--yes", "--dsn", database.dsn])
