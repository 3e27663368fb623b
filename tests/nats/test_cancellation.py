"""A call over NATS that is cancelled at any of its awaits leaves no task, channel or subscription behind."""

import asyncio
from dataclasses import replace

from seapost.model import Acknowledged
from tests.kit.broker import APPLIED
from tests.kit.cancelling import cancel_at_each_await
from tests.kit.consumer import claim


async def test_a_cancelled_delivery_leaks_nothing(deployment):
    """Afterwards, the consumer handles as many batches at once as before."""
    meeting, waiting = asyncio.Barrier(2), set()

    async def receive(request):
        if request.deliveries[0].event_id in waiting:
            await meeting.wait()
        return [APPLIED]

    async def full_capacity():
        claims = [claim(), claim()]
        waiting.update(one.fence.event_id for one in claims)
        assert (
            await asyncio.gather(*(transport.deliver([one], timeout_seconds=60) for one in claims)) == [[APPLIED]] * 2
        )
        assert not transport._channels._open

    async with deployment.connected(receive) as transport:
        for is_connecting in (True, False):
            await cancel_at_each_await(
                lambda: transport.deliver([claim()], timeout_seconds=60), full_capacity, keeps_tasks=is_connecting
            )


async def test_a_cancelled_publication_leaks_nothing(deployment):
    """The same holds for a destination without a Seapost consumer."""
    held = replace(held := claim(), member=replace(held.member, receipt_type="PublishReceipt"))

    async def publish():
        assert [type(one) for one in await transport.deliver([held] * 2, timeout_seconds=60)] == [Acknowledged] * 2

    async with deployment.transport(nats_mode="cloudevents") as transport:
        for is_connecting in (True, False):
            await cancel_at_each_await(publish, publish, keeps_tasks=is_connecting)
