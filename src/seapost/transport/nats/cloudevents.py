"""Publishes one CloudEvent per event for subscribers that do not run Seapost (BRK-06).

The dispatcher writes the receipt itself, so it is a `PublishReceipt`, and only routes that expect one are sent.
"""

import asyncio
from collections import deque
from collections.abc import Sequence
from typing import Final

from seapost.contracts.receipt_registry import PUBLISH_RECEIPT
from seapost.model.delivery import Claim
from seapost.model.failure import Blame, Failure
from seapost.model.outcome import ErrorCode, Outcome, Retryable
from seapost.transport.nats.address import Address
from seapost.transport.nats.connection import Connection
from seapost.transport.nats.streams import Stream
from seapost.transport.publish_receipt import published
from seapost.transport.tasks import cancel
from seapost.transport.webhook_message import MEDIA_TYPES, body_of

CONCURRENCY: Final = 64
PUBLISH_SECONDS: Final = 5.0
HEADER_BYTES: Final = 128

_HEADERS: Final = {"Content-Type": MEDIA_TYPES["cloudevents"]}


class CloudEventsTransport:
    """Completes a delivery when the stream acknowledges its event. It connects on first use."""

    def __init__(self, address: Address) -> None:
        self._connection = Connection(address)
        self._stream = Stream(self._connection)

    async def aclose(self) -> None:
        """Disconnect."""
        await self._connection.aclose()

    async def deliver(self, claims: Sequence[Claim], *, timeout_seconds: float) -> Sequence[Outcome]:
        """Return one outcome per claim within `timeout_seconds`. The first broker error defers the unsent claims."""
        outcomes: dict[int, Outcome] = {}
        errors: list[Exception] = []
        waiting = deque(enumerate(claims))

        async def work(bytes_max: int) -> None:
            while waiting and not errors:
                position, claim = waiting.popleft()
                try:
                    outcomes[position] = await self._publish(claim, bytes_max)
                except Exception as error:  # noqa: BLE001 - becomes the outcome
                    errors.append(error)

        async def publish_all() -> None:
            try:
                bytes_max = await self._stream.prepare()
            except Exception as error:  # noqa: BLE001 - becomes the outcome
                errors.append(error)
            else:
                await asyncio.gather(*(work(bytes_max) for _ in range(min(CONCURRENCY, len(claims)))))

        task = asyncio.create_task(publish_all())
        try:
            await asyncio.wait([task], timeout=timeout_seconds)
        finally:
            has_begun = len(waiting) < len(claims)
            waiting.clear()
            await cancel([task])
        if missing := set(range(len(claims))) - outcomes.keys():
            self._stream.forget()
            failure = self._connection.unpublished(errors[0] if errors else None, is_sent=has_begun)
            outcomes |= dict.fromkeys(missing, failure)
        return [outcomes[position] for position in range(len(claims))]

    async def _publish(self, claim: Claim, bytes_max: int) -> Outcome:
        if claim.member.receipt_type != PUBLISH_RECEIPT.name:
            reason = "the event was appended for a route without publish_only=True"
            return self._connection.misrouted(reason)
        body = body_of(claim.envelope, "cloudevents")
        if (size := len(body) + HEADER_BYTES) > bytes_max:
            reason = f"event {claim.fence.event_id} {self._stream.refuse(size, bytes_max)}"
            reference = self._connection.reference("max_payload", reason)
            return Retryable(ErrorCode.EVENT_TOO_LARGE, reference, failure=Failure(Blame.EVENT))
        tokens = [token or "~" for token in claim.member.event_type.split(".")]  # a subject has no empty token
        subject = self._connection.address.subject(".".join(["events", *tokens]))
        sequence = await self._stream.publish(subject, body, _HEADERS, PUBLISH_SECONDS)
        return published(claim, f"nats-{sequence}-{claim.fence.attempt_id}")
