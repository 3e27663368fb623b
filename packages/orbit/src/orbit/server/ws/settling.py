"""Processes the ACKs of a connection, batching those that arrive during a transaction (LSE-36).

Responses are sent in the order of the frames. A batch is formed once the connection's lock is acquired, and has at most
32 ACKs. A claim first processes earlier ACKs, so that it can use the capacity they free, and shares its commit with the
last batch. Received ACKs are processed even if the client has disconnected, so they need not be sent again.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from itertools import islice
from typing import Final

from orbit.access.token import secret_digest
from orbit.model.errors import OrbitError
from orbit.model.limits import ACKS_PER_TRANSACTION_MAX
from orbit.server.ws import writing
from orbit.server.ws.channel import Gone
from orbit.server.ws.connection import Connection
from orbit.server.ws.ending import LEFT, Ended, ending_of
from orbit.server.ws.reading import AckWords
from orbit.subscriptions.bounds import ConnectionBounds
from orbit.subscriptions.deliveries import Ack, AckAnswer, Claim, Deliveries
from orbit.wire.nack import Nack, NackResult

ACKS_WAITING_MAX: Final = 256
"""Reading pauses at this many unprocessed ACKs, which applies backpressure and bounds memory."""


class Settler:
    """Processes queued ACKs and NACKs in a task that runs while the queue is not empty."""

    def __init__(self, connection: Connection, deliveries: Deliveries, bounds: ConnectionBounds) -> None:
        self._connection = connection
        self._deliveries = deliveries
        self._bounds = bounds
        self._waiting: deque[AckWords | Nack] = deque()
        self._room = asyncio.Event()
        self._room.set()
        self.task: asyncio.Task[None] | None = None

    async def add(self, ack: AckWords | Nack) -> None:
        """Queue one ACK or NACK; waits while the queue is full."""
        self._waiting.append(ack)
        if self.task is None or self.task.done():
            self.task = asyncio.create_task(self._connection.guard(self._settle()))
        if len(self._waiting) >= ACKS_WAITING_MAX:
            self._room.clear()
            await self._room.wait()

    async def settle_and_claim(self, claim: Callable[[Sequence[Ack]], Awaitable[Claim]]) -> Claim:
        """Process all queued frames, the last batch in the claim's transaction; the caller holds `Connection.turn`."""
        while len(group := self._next_acks()) < len(self._waiting):
            await self._settle_next()
        if not group:
            return await claim(())
        try:
            claimed = await claim(_proofs(group))
        except OrbitError:
            await self._settle_next()  # an error of the claim alone must not reject the ACKs
            raise
        await self._send(self._acknowledged(group, claimed.answers))
        return claimed

    async def _settle(self) -> None:
        await asyncio.sleep(0)  # a pull that arrived with the ACKs takes the lock first
        while self._waiting:
            async with self._connection.lock:
                while self._waiting:
                    await self._settle_next()

    async def _settle_next(self) -> None:
        first = self._waiting[0]
        try:
            answers = await (self._release(first) if isinstance(first, Nack) else self._acknowledge())
        except OrbitError as error:
            self._waiting.clear()
            raise Ended(ending_of(error, first.request_id if isinstance(first, Nack) else first[0])) from None
        await self._send(answers)

    async def _send(self, answers: Sequence[str]) -> None:
        """Answer the frames at the head of the queue, and remove them."""
        connection = self._connection
        for _ in answers:
            self._waiting.popleft()
        self._room.set()
        connection.freed()
        try:
            await connection.channel.send(answers)
        except Gone:
            connection.end(LEFT)

    def _next_acks(self) -> list[AckWords]:
        """The ACKs at the head of the queue that one transaction can take."""
        group: list[AckWords] = []
        for frame in islice(self._waiting, ACKS_PER_TRANSACTION_MAX):
            if isinstance(frame, Nack):
                break
            group.append(frame)
        return group

    async def _acknowledge(self) -> list[str]:
        connection, group = self._connection, self._next_acks()
        answers = await self._deliveries.acknowledge(
            connection.token,
            subscription_id=connection.subscription_id,
            connection_id=connection.connection_id,
            acks=_proofs(group),
        )
        return self._acknowledged(group, answers)

    def _acknowledged(self, group: Sequence[AckWords], answers: Sequence[AckAnswer]) -> list[str]:
        self._bounds.settled([ack[1] for ack, answer in zip(group, answers, strict=True) if not answer.code])
        return [_answer(ack, answer) for ack, answer in zip(group, answers, strict=True)]

    async def _release(self, nack: Nack) -> list[str]:
        connection = self._connection
        proof = Ack(nack.delivery_id, nack.lease_epoch, secret_digest(nack.lease_secret))
        code = await self._deliveries.release(connection.token, subscription_id=connection.subscription_id, proof=proof)
        if code is None:
            self._bounds.settled([nack.delivery_id])
        answer = NackResult(type="nack_result", request_id=nack.request_id, delivery_id=nack.delivery_id, code=code)
        return [answer.model_dump_json()]


def _proofs(group: Sequence[AckWords]) -> list[Ack]:
    return [Ack(delivery_id, epoch, secret_digest(secret)) for _, delivery_id, epoch, secret in group]


def _answer(ack: AckWords, answer: AckAnswer) -> str:
    request_id, delivery_id, _, _ = ack
    if answer.code is not None or answer.acked_at is None:
        return writing.rejected(request_id, delivery_id, str(answer.code))
    return writing.acked(request_id, delivery_id, answer.acked_at, duplicate=answer.duplicate)
