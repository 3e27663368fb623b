"""Under a backlog, the deliveries of a killed worker get every second free place."""

from datetime import timedelta

import pytest

from seapost.dispatcher.claim import Claimer
from seapost.model.delivery import Quota
from tests.kit.clock import Clock
from tests.kit.dispatching import QUICK, open_context
from tests.kit.monotonic import ManualClock


@pytest.mark.req("DLV-23", "F20")
@pytest.mark.parametrize("empty_claims", [0, 1, 3])
async def test_suspects_and_the_backlog_take_turns(database, lean_kernel, empty_claims):
    """None of them ends meanwhile. While every place is taken, the dispatcher may claim in vain."""
    clock = Clock(lean_kernel.connection)
    lean_kernel.append_new(count=20)
    member = lean_kernel.claim(limit=4, lease=timedelta(seconds=1))[0].member.member_id
    clock.advance(1)
    lean_kernel.recover()
    async with open_context(database, clock=ManualClock()) as context:
        claimer, order = Claimer(context, QUICK.resolved()), []
        for _ in range(10):
            batch = await claimer.run_once(QUICK.batch_size, Quota({member: 1}, 1))
            order += [claim.lost_count for claim in batch.claims]
            for _ in range(empty_claims):
                assert await claimer.run_once(QUICK.batch_size, Quota({member: 0}, 1)) is None
    assert order == [1, 0, 1, 0, 1, 0, 1, 0, 0, 0]
