"""A worker keeps the garbage collector's thresholds, and also collects by the clock."""

import gc
import weakref

from seapost.runtime.lifecycle import event_loop
from tests.kit.eventually import eventually_async


class Node:
    """What a handler may leave behind."""

    def __init__(self):
        self.parent = self


def test_a_reference_cycle_is_freed_long_before_the_threshold(monkeypatch):
    """Also one that had reached the oldest generation while it was in use."""
    monkeypatch.setattr(event_loop, "COLLECT_SECONDS", 0.001)
    monkeypatch.setattr(event_loop, "PAUSE_PER_COLLECTION", 0)

    thresholds = gc.get_threshold()

    async def main():
        assert gc.get_threshold() == thresholds
        for _ in range(2):
            node = Node()
            gc.collect()
            reference = weakref.ref(node)
            del node
            await eventually_async(lambda reference=reference: reference() is None)

    event_loop.run_worker(main(), event_loop.Loop.ASYNCIO)
