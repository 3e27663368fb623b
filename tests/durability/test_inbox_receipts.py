"""No inbox acknowledges an event, new or duplicate, while the synchronous standby lacks its receipt."""

from dataclasses import replace

import pytest

from seapost.inbox.inbox import Inbox
from seapost.model.outcome import Acknowledged, Retryable
from tests.conformance.conftest import Route
from tests.conformance.test_inbox import running
from tests.kit import deciding
from tests.kit.consumer import NAME, ORDERED, PAID, Ordered, claim, consumer, request_of
from tests.kit.drivers.inboxes import INBOXES
from tests.kit.standby import absent_standby


async def assert_acknowledged_only_when_replicated(database, receiving, claims, seconds=None):
    """The first delivery commits on the primary alone, the second finds its receipts, the third needs no standby."""

    async def outcomes(seconds=None):
        request = replace(request_of(claims), timeout_seconds=seconds)
        return {type(outcome) for outcome in await receiving.receive(request)}

    with absent_standby(database.dsn):
        assert await outcomes(seconds) == {Retryable}
        assert database.connect(autocommit=True).execute("select 1 from seapost.inbox_receipts").fetchall()
        assert await outcomes(seconds) == {Retryable}
    assert await outcomes() == {Acknowledged}


@pytest.mark.parametrize("event_type", [ORDERED, PAID], ids=["sync", "async"])
async def test_plain_inbox(database, event_type):
    """Each handler still runs once."""
    async with consumer(database) as inbox:
        await assert_acknowledged_only_when_replicated(database, inbox.receiving, [claim(event_type) for _ in range(3)])
        assert len(inbox.effects()) == 3


@pytest.mark.parametrize("event_type", [ORDERED, PAID], ids=["sync", "async"])
async def test_lone_event(database, event_type):
    """Its COMMIT travels with the receipt, and not through psycopg's own wait."""
    async with consumer(database) as inbox:
        await assert_acknowledged_only_when_replicated(database, inbox.receiving, [claim(event_type)])
        assert len(inbox.effects()) == 1


async def test_external_effect(database):
    """The process keeps trying to confirm the receipt, so each call ends at its deadline. The effect runs once."""
    mailer, sent = Inbox(NAME), []

    @mailer.effect(Ordered)
    async def send(event):
        sent.append(event)

    async with consumer(database, inbox=mailer) as inbox:
        await assert_acknowledged_only_when_replicated(database, inbox.receiving, [claim()], seconds=4)
    assert len(sent) == 1


async def test_deciding_inbox(database):
    """A stored decision is a receipt like any other."""
    deciding.prepare_database(database)
    delivery = deciding.claim()
    async with deciding.running(database, deciding.Judge().inbox()) as inbox:
        await assert_acknowledged_only_when_replicated(database, inbox.receiving, [delivery])
        assert inbox.effects(delivery) == ["apply"]


@pytest.mark.parametrize("library", INBOXES)
async def test_inbox_on_the_connections_of_another_library(database, library):
    """Also where the database's default hides warnings from that library's sessions."""
    database.connect(autocommit=True).execute(f"alter database {database.name} set client_min_messages = error")
    async with running(INBOXES[library], database, Route(database.dsn, prepared=True)) as inbox:
        await assert_acknowledged_only_when_replicated(database, inbox.receiving, [claim()])
        effects, receipts = inbox.kept()
        assert (len(effects), receipts) == (1, 1)
