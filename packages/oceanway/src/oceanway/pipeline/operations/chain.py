"""An approval chain: steps in a fixed order, each content-addressed and linked to the previous one (CASE-25, REF-41).

The stored steps are authoritative. Repeating a step returns the original. A step with different content is rejected, as
is one whose predecessor is missing or has another digest.

A chain ends without effect if it is refused or its approval or grant expires. A later request then starts a new chain
for the same operation, so that every case can still be resolved.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final

import jwt

from oceanway.contracts.errors import Incomplete, OwnerConflict
from oceanway.pipeline.operations import store_decisions as store
from seapost.contracts import ContentAddressed
from seapost.internal import SIGNATURE_ALGORITHM, key_id

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
    from psycopg import Connection

ATTEMPTS_MAX: Final = 100


@dataclass(frozen=True, slots=True)
class Chain:
    """The stored steps of one chain.

    Attributes:
        chain_id: the operation ID and the attempt number.
        documents: canonical texts by step name.
    """

    chain_id: str
    documents: Mapping[str, bytes]

    def has(self, name: str) -> bool:
        """Whether this step is recorded."""
        return name in self.documents

    def step[T: ContentAddressed](self, name: str, kind: type[T]) -> T:
        """Return a recorded step.

        Raises:
            Incomplete: the step is not recorded.
        """
        document = self.documents.get(name)
        if document is None:
            raise Incomplete(f"The step {name} must be completed first.")
        return kind.decode(document)


def current(connection: Connection[Any], operation_id: str, is_over: Callable[[Chain], bool]) -> Chain:
    """The operation's chain in progress, or else a new, empty one.

    Args:
        operation_id: the operation that the chain authorizes.
        is_over: whether a chain ended without effect.

    Raises:
        OwnerConflict: too many chains of this operation ended without an effect.
    """
    for attempt in range(1, ATTEMPTS_MAX + 1):
        chain_id = f"{operation_id}/{attempt}"
        chain = Chain(chain_id, store.read(connection, chain_id=chain_id))
        if not chain.documents or not is_over(chain):
            return chain
    raise OwnerConflict(f"This operation has reached its limit of {ATTEMPTS_MAX} unsuccessful approval chains.")


def record[T: ContentAddressed](
    connection: Connection[Any],
    chain: Chain,
    step: tuple[int, str],
    made: T,
    *,
    after: ContentAddressed | None,
    actor: str,
) -> T:
    """Record a step in the caller's transaction, or return the original if it is already recorded.

    Args:
        step: its number and name.
        after: the previous step's document.
        actor: the operator who performs it.

    Raises:
        OwnerConflict: the step is recorded with different content.
        Stale: the previous step is missing or differs.
    """
    quad = made.quad()
    number, name = step
    stored = store.record(
        connection,
        chain_id=chain.chain_id,
        step=store.Step(number, name, made.canonical()),
        object_ref=quad.ref,
        object_digest=quad.digest,
        predecessor_digest=None if after is None else after.quad().digest,
        actor=actor,
    )
    return type(made).decode(stored)


def sign_grant(grant: ContentAddressed, key: Ed25519PrivateKey) -> str:
    """Sign a token whose claims are the grant's document. The same grant and key give the same token."""
    return jwt.encode(
        dict(grant.to_json()),  # pyright: ignore[reportArgumentType] - a document is an object
        jwt.Key.load(key, SIGNATURE_ALGORITHM),
        headers={"kid": key_id(key.public_key())},
    )


def time_or_now(now: datetime | None) -> datetime:
    """The given time, or else the current time."""
    return datetime.now(UTC) if now is None else now
