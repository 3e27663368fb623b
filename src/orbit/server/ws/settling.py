"""Processes the ACKs of a connection, batching those that arrive during a transaction (LSE-36).

Responses are sent in the order of the frames. A batch is formed once the connection's lock is acquired, and has at most
32 ACKs. A claim first processes earlier ACKs, so that it can use the capacity they free without a further claim.
Received ACKs are processed even if the client has disconnected, so they need not be sent again.
"""

from __future__ import annotations

import asyncio
from collections import deque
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
from orbit.subscriptions.deliveries import Ack, AckAnswer, Deliveries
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

    async def settle_waiting(self) -> None:
        """Process and answer all queued frames; the caller must hold `Connection.turn`."""
        connection = self._connection
        while self._waiting:
            first = self._waiting.popleft()
            self._room.set()
            try:
                answers = await (self._release(first) if isinstance(first, Nack) else self._acknowledge(first))
            except OrbitError as error:
                self._waiting.clear()
                raise Ended(ending_of(error, first.request_id if isinstance(first, Nack) else first[0])) from None
            connection.confirmed()
            connection.freed()
            try:
                await connection.channel.send(answers)
            except Gone:
                connection.end(LEFT)

    async def _settle(self) -> None:
        while self._waiting:
            async with self._connection.turn:
                await self.settle_waiting()

    async def _acknowledge(self, first: AckWords) -> list[str]:
        """Process this ACK and the ACKs that directly follow it in one transaction."""
        connection, group = self._connection, [first]
        while self._waiting and len(group) < ACKS_PER_TRANSACTION_MAX and isinstance(ack := self._waiting[0], tuple):
            group.append(ack)
            self._waiting.popleft()
        acks = [Ack(delivery_id, epoch, secret_digest(proof)) for _, delivery_id, epoch, proof in group]
        answers = await self._deliveries.acknowledge(
            connection.token,
            subscription_id=connection.subscription_id,
            connection_id=connection.connection_id,
            acks=acks,
        )
        self._bounds.settled([ack.delivery_id for ack, answer in zip(acks, answers, strict=True) if not answer.code])
        return [_answer(ack, answer) for ack, answer in zip(group, answers, strict=True)]

    async def _release(self, nack: Nack) -> list[str]:
        connection = self._connection
        proof = Ack(nack.delivery_id, nack.lease_epoch, secret_digest(nack.lease_secret))
        code = await self._deliveries.release(connection.token, subscription_id=connection.subscription_id, proof=proof)
        if code is None:
            self._bounds.settled([nack.delivery_id])
        answer = NackResult(type="nack_result", request_id=nack.request_id, delivery_id=nack.delivery_id, code=code)
        return [answer.model_dump_json()]


def _answer(ack: AckWords, answer: AckAnswer) -> str:
    request_id, delivery_id, _, _ = ack
    if answer.code is not None or answer.acked_at is None:
        return writing.rejected(request_id, delivery_id, str(answer.code))
    return writing.acked(request_id, delivery_id, answer.acked_at, duplicate=answer.duplicate)
