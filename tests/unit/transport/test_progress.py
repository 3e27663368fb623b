"""Progress reports hold nothing after their call."""

import gc
import weakref

from seapost.transport.progress import reporting


async def test_a_finished_call_is_freed_without_the_garbage_collector():
    """It runs by the number of objects, so a few hundred large envelopes could stay for a long time."""

    def look():
        return {}, {}

    gc.disable()
    try:
        with reporting(lambda _: None, look):
            pass
        kept = weakref.ref(look)
        del look
        assert kept() is None
    finally:
        gc.enable()
