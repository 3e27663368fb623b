"""An inbox keeps a destination's limit per tenant (F23)."""

from contextlib import aclosing
from dataclasses import replace
from threading import Event

import httpx
import pytest

from seapost import Inbox
from seapost.model.outcome import Acknowledged
from seapost.server.receiver import create_app
from seapost.transport.http import HttpTransport
from seapost.transport.inprocess import InProcessTransport
from tests.kit.consumer import NAME, PAID, Paid, claim, consumer

pytestmark = pytest.mark.req("F23")


def claims_of(tenant, count):
    """So many deliveries whose payload names their tenant."""
    owner = {"tenantKind": "organization", "tenantId": tenant, "workspaceId": "main"}
    return [claim(PAID, tenant, tenant=owner) for _ in range(count)]


def limited(tenant, count):
    """The same, as claimed under a limit."""
    return [replace(one, tenant=f"organization/{tenant}") for one in claims_of(tenant, count)]


@pytest.mark.parametrize("is_remote", [False, True])
async def test_plain_handlers_share_no_transaction_under_a_limit(database, is_remote):
    """A split would start an event again while its first thread still runs."""
    inbox, transactions = Inbox(NAME), []

    @inbox.consumer(Paid)
    def book(transaction, _):
        transactions.append(transaction.execute("select txid_current()").fetchone())

    async with consumer(database, inbox=inbox) as running:
        transport = InProcessTransport(running.receiving.receive)
        if is_remote:
            asgi = httpx.ASGITransport(app=create_app([running.receiving], verifier=None))
            transport = HttpTransport("http://receiver.example", signer=None, transport=asgi)
        async with aclosing(transport):
            await transport.deliver(limited("a", 20), timeout_seconds=60)
    assert len(set(transactions)) == len(transactions) == 20


@pytest.mark.req("DLV-23")
async def test_handlers_that_outlast_their_call_are_not_cut_off_under_a_limit(database):
    """They hold all four connections while another tenant's event waits, and each commits after one call."""
    inbox, started, released = Inbox(NAME), [], Event()

    @inbox.consumer(Paid)
    def book(_, event):
        started.append(event.do)
        if event.do == "slow":
            released.wait(120)

    async with consumer(database, inbox=inbox, wait_seconds=60) as running:
        deliver, slow, quick = (
            InProcessTransport(running.receiving.receive).deliver,
            limited("slow", 4),
            limited("quick", 1),
        )
        try:
            while len(started) < 4:
                await deliver(slow, timeout_seconds=0.6)
            await deliver(quick, timeout_seconds=0.6)
            assert started == ["slow"] * 4
        finally:
            released.set()
        outcomes = await deliver([*slow, *quick], timeout_seconds=100)
    assert all(isinstance(outcome, Acknowledged) for outcome in outcomes)
    assert started == ["slow"] * 4 + ["quick"]
