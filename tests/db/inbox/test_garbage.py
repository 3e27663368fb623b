"""A handled event is freed by reference counting, because a worker's garbage collector seldom runs."""

import gc

import pytest

from seapost.inbox.link import Link
from tests.kit.consumer import ORDERED, PAID, claim, consumer, request_of
from tests.kit.parcels import codes


def links():
    """How many transactions are still in memory."""
    return sum(type(one) is Link for one in gc.get_objects())


@pytest.mark.parametrize("event_type", [ORDERED, PAID], ids=["thread", "task"])
async def test_transactions_leave_no_reference_cycles(database, event_type):
    """The inbox may still refer to the latest."""
    async with consumer(database) as running:
        gc.disable()
        try:
            before = links()
            for _ in range(10):
                assert codes(await running.receiving.receive(request_of([claim(event_type)]))) == ["applied"]
            assert links() - before <= 1
        finally:
            gc.enable()
