"""The delivery operations of the event connection: claim, acknowledge, release and poll (section 9).

Each is one transaction. Leases are committed when `claim` returns, so the deliveries may then be sent (LSE-22). The
caller generates and hashes the secrets and passes only their digests (LSE-34).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from orbit.store import deliveries as store
from orbit.store.deliveries import UNBOUNDED, Ack, AckAnswer, Claim, ClaimBounds, ClaimOrder, Leased, WaitingPull

if TYPE_CHECKING:
    from orbit.access.token import TokenDigest
    from orbit.store.database import Database

__all__ = ["UNBOUNDED", "Ack", "AckAnswer", "Claim", "ClaimBounds", "Deliveries", "Leased", "WaitingPull"]


class Deliveries:
    """Claims and ACKs (TX-11, TX-12).

    Every method raises OrbitError with the codes of AUT-11; only these reject a whole batch of ACKs.
    """

    def __init__(self, database: Database) -> None:
        self._database = database

    async def claim(
        self,
        token: TokenDigest,
        *,
        subscription_id: str,
        connection_id: str,
        capacity: int,
        requested: int,
        secrets_sha256: Sequence[bytes],
        bounds: ClaimBounds = UNBOUNDED,
        acks: Sequence[Ack] = (),
    ) -> Claim:
        """Lease at most `requested` deliveries, as long as the connection holds at most `capacity` (LSE-26).

        `acks` are processed first, in the same transaction (LSE-36).

        Raises:
            OrbitError: also `EVENT_HISTORY_EXPIRED`, with nothing changed (MIG-18). After any other error the claim may
                have been committed, so the connection must close, because its bounds may be wrong.
        """
        order = ClaimOrder(subscription_id, connection_id, capacity, requested, secrets_sha256, bounds)
        return await self._database.run(lambda connection: store.claim(connection, token.sha256, order, acks))

    async def acknowledge(
        self, token: TokenDigest, *, subscription_id: str, connection_id: str, acks: Sequence[Ack]
    ) -> list[AckAnswer]:
        """Process ACKs in one transaction, in order, each with the result that it would have alone (LSE-36)."""
        return await self._database.run(
            lambda connection: store.acknowledge(connection, token.sha256, subscription_id, connection_id, acks)
        )

    async def release(self, token: TokenDigest, *, subscription_id: str, proof: Ack) -> str | None:
        """End a lease early, keeping backoff and budget (LSE-31); return the error code, or None on success."""
        return await self._database.run(
            lambda connection: store.release(connection, token.sha256, subscription_id, proof)
        )

    async def waiting(self, *, subscription_id: str, bounds: ClaimBounds = UNBOUNDED) -> bool:
        """Whether a claim could do anything. Takes no lock, so the result is only a hint (WSS-08)."""
        return await self._database.run(lambda connection: store.waiting(connection, subscription_id, bounds))

    async def due(self, pulls: Sequence[WaitingPull]) -> list[WaitingPull]:
        """As `waiting`, for many pulls at once."""
        return await self._database.run(lambda connection: store.due(connection, pulls))

    async def denied(self, pairs: Sequence[tuple[bytes, str]]) -> list[tuple[bytes, str]]:
        """The pairs of token digest and subscription ID that may no longer consume."""
        return await self._database.run(lambda connection: store.denied(connection, pairs))
