"""Serves the pulls of a connection (WSS-07, WSS-08, WSS-15): claim and send, or wait and claim again.

A delivery is sent only after its claim has committed (LSE-22), and a claim starts only after earlier ACKs are
processed. A waiting pull claims again when it is woken, by a commit of this process or by the shared probe. The
connection's lock is not held while frames are sent, so ACKs can be processed meanwhile.
"""

import asyncio
from collections.abc import Iterator, Sequence

from orbit.access.token import new_secret
from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.model.states import PullReason
from orbit.server.ws import writing
from orbit.server.ws.connection import Connection
from orbit.server.ws.ending import Ended, ending_of
from orbit.server.ws.probe import Probe
from orbit.server.ws.settling import Settler
from orbit.subscriptions.bounds import ConnectionBounds
from orbit.subscriptions.deliveries import Ack, Claim, Deliveries, WaitingPull
from orbit.wire.frames import Pull


class Puller:
    """Serves one pull at a time.

    Attributes:
        open: whether a pull is open.
        task: the task of the present or last pull.
    """

    def __init__(
        self,
        connection: Connection,
        deliveries: Deliveries,
        bounds: ConnectionBounds,
        settler: Settler,
        probe: Probe[WaitingPull],
    ) -> None:
        self._connection = connection
        self._deliveries = deliveries
        self._bounds = bounds
        self._settler = settler
        self._probe = probe
        self._empty: Claim | None = None  # the last claim, if the last pull waited in vain
        self._ended_at = 0.0
        self.open = False
        self.task: asyncio.Task[None] | None = None

    async def start(self, request: Pull) -> None:
        """Start a pull, or send PULL_IN_PROGRESS if one is open."""
        if self.open:
            refused = OrbitError(ErrorCode.PULL_IN_PROGRESS)
            await self._connection.channel.send([writing.error(request.request_id, refused, fatal=False)])
            return
        self.open = True
        self.task = asyncio.create_task(self._connection.guard(self._pull(request)))

    async def _pull(self, request: Pull) -> None:
        connection = self._connection
        now, wait = connection.loop.time(), request.wait_ms / 1000
        woken = await connection.listener.wait(0)  # the first claim covers earlier wake-ups
        # A long pull that directly follows an empty one continues its wait, and defers its first claim.
        is_long = wait >= 2 * self._probe.seconds
        known = self._empty if is_long and not woken and now - self._ended_at < self._probe.seconds else None
        self._empty = None
        try:
            claim, proofs = (known, ()) if known else await self._claim(request.max)
            while not claim.deliveries and await self._again(claim, now + wait, is_deferred=claim is known):
                claim, proofs = await self._claim(request.max)
        except OrbitError as error:
            if error.facts.close is not None or error.code is not ErrorCode.EVENT_HISTORY_EXPIRED:
                raise Ended(ending_of(error, request.request_id)) from None
            self.open = False
            await connection.channel.send([writing.error(request.request_id, error, fatal=False)])
            return
        if is_long and claim.reason is PullReason.EMPTY:
            self._empty, self._ended_at = claim, connection.loop.time()
        await connection.channel.send(self._frames(request.request_id, claim, proofs))
        self.open = False

    async def _claim(self, most: int) -> tuple[Claim, Sequence[str]]:
        connection = self._connection
        wanted = min(most, connection.capacity)
        secrets = [new_secret() for _ in range(wanted)]

        async def lease(acks: Sequence[Ack]) -> Claim:
            return await self._deliveries.claim(
                connection.token,
                subscription_id=connection.subscription_id,
                connection_id=connection.connection_id,
                capacity=connection.capacity,
                requested=wanted,
                secrets_sha256=[digest for _, digest in secrets],
                bounds=self._bounds.next(),
                acks=acks,
            )

        async with connection.lock:
            claim = await self._settler.settle_and_claim(lease)
            self._bounds.claimed(claim)
        return claim, [proof for proof, _ in secrets]

    async def _again(self, claim: Claim, ends_at: float, *, is_deferred: bool) -> bool:
        """Wait until another claim might find work; return False when the pull is over."""
        connection = self._connection
        # Still behind the head (MAT-17), or found nothing within bounds only (LSE-35).
        if claim.scan_again or self._bounds.again_at_once:  # MAT-17; LSE-35
            return not connection.stopping
        connection.waits_for_room = claim.reason in {PullReason.CAPACITY_FULL, PullReason.WINDOW_FULL}
        pending = claim.pending_count if is_deferred else None

        def pull() -> WaitingPull:
            low = self._bounds.next()
            return WaitingPull(connection.subscription_id, low.lease_floor, low.ready_floor, pending)

        try:
            with self._probe.watching(pull, connection.listener.wake):
                while not connection.stopping and (left := ends_at - connection.loop.time()) > 0:
                    woken = await connection.listener.wait(left) and not connection.stopping
                    if woken and (not connection.waits_for_room or await self._worth_a_claim()):
                        return True
        finally:
            connection.waits_for_room = False
        return False

    async def _worth_a_claim(self) -> bool:
        return await self._deliveries.waiting(
            subscription_id=self._connection.subscription_id, bounds=self._bounds.next()
        )

    def _frames(self, request_id: str, claim: Claim, proofs: Sequence[str]) -> Iterator[str]:
        """Lazily generate a claim's `delivery` frames and the final `pull_done`."""
        head = writing.delivery_head(request_id, self._connection.subscription_id)
        for leased, proof in zip(claim.deliveries, proofs, strict=False):
            yield writing.delivery(
                head,
                delivery_id=leased.delivery_id,
                event_id=leased.event_id,
                event_type=leased.event_type,
                sequence=leased.event_sequence,
                lease_epoch=leased.lease_epoch,
                lease_secret=proof,
                lease_expires_at=writing.shared_time_text(leased.lease_expires_at),
                attempts=leased.attempts,
                attempt_budget=leased.attempt_budget,
                snapshot_json=leased.snapshot_json,
            )
        yield writing.pull_done(
            request_id,
            delivered=len(claim.deliveries),
            reason=claim.reason,
            pending_count=claim.pending_count,
            max_pending=claim.max_pending,
        )
