"""Adds ordered keys, delays, redelivery generations and webhook receipts to the Seapost bundle."""

import asyncio
import shutil
from pathlib import Path
from unittest import mock

import psycopg
import pytest

from seapost.upkeep.redelivery import RedeliveryOptions, Selection, preview_redelivery, run_redelivery
from tests.compat.services import dispatch_parcels

FIRST_MOVE = """select e.event_id from seapost.outbox_events as e
where e.aggregate_kind = 'parcel' and e.aggregate_id = %s and e.aggregate_revision = 1"""
NINE_YEARS = 9 * 365 * 86_400


def _dispatch(site, expected, **env):
    dispatch_parcels(site, until=lambda: site.deliveries("outbox", "moves", "partner") == expected, **env)


def _redeliver(site, parcel):
    [(event_id,)] = site.rows("outbox", FIRST_MOVE, parcel)
    site.run(f"seapost quarantine redeliver --event {event_id} --key {parcel} --case INC-1 --yes")


async def _interrupt_replay(site):
    async with await psycopg.AsyncConnection.connect(site.dsn("outbox"), autocommit=True) as connection:
        events = [site.rows("outbox", FIRST_MOVE, parcel)[0][0] for parcel in ("delivered", "redelivered")]
        preview = await preview_redelivery(connection, "replay", Selection(destination="partner", event_ids=events))
        first_batch = {"options": RedeliveryOptions(batch_size=1), "progress": mock.Mock(side_effect=InterruptedError)}
        with pytest.raises(InterruptedError):
            await run_redelivery(connection, preview, key="interrupted", case="INC-2", actor="ada", **first_batch)


def write_history(site):
    """Deliver, quarantine and redeliver. It leaves nothing that another dispatcher would recover."""
    shutil.copy(Path(__file__).with_name("tracking.py"), site.folder)
    with psycopg.connect(site.dsn("consumer")) as connection:
        connection.execute("create table moves (position serial, parcel text, revision bigint)")
    site.run("seapost routes apply tracking:application --consumer")
    site.run("seapost routes apply tracking:application")
    site.run("python tracking.py delivered:sent redelivered:damaged requarantined:damaged requeued:damaged")
    _dispatch(site, {"acknowledged": 5, "quarantined": 3}, TRACKING_OUTAGE="1")
    _redeliver(site, "redelivered")
    _dispatch(site, {"acknowledged": 6, "quarantined": 2})
    _redeliver(site, "requarantined")
    _dispatch(site, {"acknowledged": 6, "quarantined": 2}, TRACKING_OUTAGE="1")


def write_backlog(site):
    """Leave a second move behind each parcel's first, and a replay that has queued one of its two events."""
    site.run("python tracking.py leased:sent")
    for destination in ("moves", "partner"):
        assert site.claim("outbox", destination, 1)
    _redeliver(site, "requeued")
    site.run(f"python tracking.py due:sent:600 delayed:sent:{NINE_YEARS}")
    site.run("python tracking.py requarantined:sent requeued:sent leased:sent due:sent delayed:sent")
    asyncio.run(_interrupt_replay(site))
