"""A subscriber process: `python -m orbit.demo.subscriber BASE_URL SUBSCRIPTION FILE CAPACITY PAUSE_MS`.

The token is in ORBIT_TOKEN. The handler records each delivery in the history and stores the result in its inbox; the
consumer then acknowledges. The process may be killed at any time and relies on the inbox for deduplication.
"""

import asyncio
import os
import signal
import sys
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path

from orbit.demo.inbox import Inbox
from orbit.history.operations import Claim, Leased, digest_of
from orbit.history.recorder import HistoryRecorder
from orbit.model.limits import LEASE_SECONDS
from orbit.model.states import ResultType
from orbit.sdk import AsyncEventConsumer, ConnectionClosed, ReceivedEvent, Unauthenticated

MILLISECONDS = 1000
TOKEN_WAIT_SECONDS = 0.5


@dataclass(frozen=True, slots=True)
class Subscriber:
    """The result handler.

    Attributes:
        pause_seconds: handling time per result.
    """

    inbox: Inbox
    recorder: HistoryRecorder
    pause_seconds: float

    async def handle(self, event: ReceivedEvent) -> None:
        """Store one result; half of the time passes before the commit and half after it, so that kills hit both."""
        self._write_down(event)
        await asyncio.sleep(self.pause_seconds / 2)
        snapshot = event.snapshot
        self.inbox.apply(event, snapshot["task_id"], snapshot["revision"], snapshot["state"])
        await asyncio.sleep(self.pause_seconds / 2)

    def _write_down(self, event: ReceivedEvent) -> None:
        """Record the delivery in the history, with digests of its proof and snapshot."""
        until = datetime.fromisoformat(event.lease_expires_at)
        leased = Leased(
            delivery=event.delivery_id,
            event=event.event_id,
            sequence=event.sequence,
            epoch=event.lease_epoch,
            attempts=event.attempts,
            lease_expires_at=until,
            event_type=ResultType(event.event_type),
            proof=digest_of(event.proof.lease_secret),
            snapshot=digest_of(event.snapshot_text),
        )
        self.recorder.note(
            Claim,
            begin=until - timedelta(seconds=LEASE_SECONDS),
            subscription=event.subscription_id,
            connection=self.recorder.process,
            leased=(leased,),
        )


async def main(base_url: str, subscription_id: str, file: Path, capacity: int, pause_seconds: float) -> None:
    """Receive until SIGTERM. After a rotation, continue with the token in the file beside the inbox."""
    history = file.with_name("clients.jsonl")
    with closing(Inbox(file)) as inbox, HistoryRecorder(history, process=file.stem) as recorder:
        handler = Subscriber(inbox, recorder, pause_seconds).handle
        token, rotated = os.environ["ORBIT_TOKEN"], file.with_suffix(".token")
        while True:
            try:
                return await _consume(AsyncEventConsumer(base_url, token, subscription_id, handler, capacity=capacity))
            except ConnectionClosed, Unauthenticated:
                await asyncio.sleep(TOKEN_WAIT_SECONDS)
                if not rotated.exists() or token == (token := rotated.read_text(encoding="utf-8")):
                    raise


async def _consume(consumer: AsyncEventConsumer) -> None:
    stops: set[asyncio.Task[None]] = set()
    loop = asyncio.get_running_loop()
    loop.add_signal_handler(signal.SIGTERM, lambda: stops.add(asyncio.create_task(consumer.stop())))
    await consumer.run()
    await asyncio.gather(*stops)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], sys.argv[2], Path(sys.argv[3]), int(sys.argv[4]), int(sys.argv[5]) / MILLISECONDS))
