"""Delayed events in an application's tests."""

from datetime import UTC, datetime, timedelta

import pytest

import seapost
from seapost.testing import FakeConsumer, run_until_idle

DAY = timedelta(days=1)


class Reminder(seapost.Event, type="reminder@1", producer="shop"):
    """Due after some days."""

    days: int


@pytest.mark.req("DLY-01")
def test_advancing_delivers_only_what_becomes_due(strict_database):
    """Steps add up, for ordered destinations too, and leave other destinations alone."""
    database, shop = strict_database, seapost.Application("shop")
    shop.route(Reminder, "mail", seapost.Destination("sms", ordered=True))
    database.route(shop)
    with database.connect() as connection:
        for days in (2, 3):
            seapost.append(connection, Reminder(days=days), not_before=datetime.now(UTC) + days * DAY)
    for consumer in (FakeConsumer("mail"), FakeConsumer("sms")):
        assert [run_until_idle(database, consumer, advance=DAY).acknowledged for _ in range(3)] == [0, 1, 1]
        assert [one.days for one in consumer.events(Reminder)] == [2, 3]
    for invalid in (60, -DAY):
        with pytest.raises(ValueError, match="advance must be"):
            run_until_idle(database, advance=invalid)
