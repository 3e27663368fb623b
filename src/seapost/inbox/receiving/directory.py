"""The consumer's own copy of the registered routes, kept in memory (REF-11, AMB-03).

A *delivery set* is a stored version of all the producer's routes. Each route in it is a *member*, such as
"`invoice.paid` version 1 goes to the consumer `billing`". A set's *definition* is its content, and a *candidate* is
that content as canonical JSON. A delivery names its set by a *quad*: version, schema version, digest algorithm and
digest. `Examiner` accepts the delivery only if that set has this consumer as a member.

Definitions are immutable, so the copy is never wrong, only incomplete. A request makes the directory read the database
again only if it names an unknown definition, and at most once in `REFRESH_SECONDS_MIN`, whatever a dispatcher sends.

For example, a producer in another service adds a route, so its next delivery names a new set. `know` does not find that
in the consumer's database, and the inbox answers with a retry that asks for the definition. The dispatcher sends it
with the next request, and `accept` stores it if it has the digest that the delivery names.
"""

import asyncio
from collections.abc import Iterable, Iterator
from hashlib import sha256
from itertools import chain
from typing import Final

from seapost.contracts.delivery_set import DeliverySetDefinition
from seapost.database.pool import AsyncPool
from seapost.model.delivery_set import DefinitionQuad, Member, ProjectionTarget
from seapost.model.errors import ContractError
from seapost.model.failure import Blame, Failure
from seapost.model.outcome import ErrorCode, NonRetryable, Outcome, Retryable
from seapost.store import delivery_set
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.transport.protocol import DeliveryRequest

REFRESH_SECONDS_MIN: Final = 1.0
UNREGISTERED: Final = Retryable(
    ErrorCode.DEPENDENCY_UNAVAILABLE, "delivery_set_unregistered", failure=Failure(Blame.EVENT)
)

_log = get_logger("seapost.inbox")

_RouteKey = tuple[DefinitionQuad, str, str, str]


class MemberDirectory:
    """Finds the member that a delivery names, among those registered in this database."""

    def __init__(self, pool: AsyncPool) -> None:
        self._pool = pool
        self._definitions: dict[str, DefinitionQuad] = {}  # by digest: several producers may use one version
        self._members: dict[_RouteKey, Member] = {}
        self._read_at: float | None = None
        self._reading = asyncio.Lock()

    def knows(self, definitions: Iterable[DefinitionQuad]) -> bool:
        """Whether all these delivery sets are known."""
        return all(definition.digest in self._definitions for definition in definitions)

    async def know(self, definitions: Iterable[DefinitionQuad]) -> None:
        """Read the registry when one of these delivery sets is not known yet."""
        if self.knows(definitions):
            return
        async with self._reading:
            now = asyncio.get_running_loop().time()
            if self._read_at is None or now - self._read_at >= REFRESH_SECONDS_MIN:
                await self.refresh()
                self._read_at = now

    async def accept(self, request: DeliveryRequest) -> None:
        """Store the definitions that came with a request, if its deliveries name their digests."""
        for candidate in request.definitions:
            digest = sha256(candidate).hexdigest()
            if digest in self._definitions or all(one.definition.digest != digest for one in request.deliveries):
                continue
            try:
                members = list(_members_of(candidate))
            except ContractError as error:
                _log.warning(LogEvent.DEFINITION_UNREADABLE, consumer=request.consumer_name, rule=error.rule)
                continue
            async with self._pool.connection() as connection:
                await delivery_set.accept(connection, candidate=candidate, actor=request.consumer_name)
            self._add(members)

    async def refresh(self) -> None:
        """Read the registry; raises what the database raises."""
        async with self._pool.connection() as connection:
            members = await delivery_set.members(connection)
            copies = await delivery_set.copies(connection)
        unread = [copy.candidate for copy in copies if copy.definition_digest not in self._definitions]
        self._add(chain(members.values(), *map(_members_of, unread)))

    def _add(self, members: Iterable[Member]) -> None:
        for member in members:
            self._definitions[member.definition.digest] = member.definition
            key = (member.definition, member.event_type, member.schema_version, member.destination)
            self._members[key] = member

    def find(
        self, definition: DefinitionQuad, event_type: str, schema_version: str, destination: str
    ) -> Member | Outcome:
        """The member for this event type, version and destination. If there is none, the delivery's outcome instead."""
        known = self._definitions.get(definition.digest)
        if known is None or known.version != definition.version:
            return UNREGISTERED
        if known != definition:
            return NonRetryable(ErrorCode.DIGEST_CONFLICT)
        member = self._members.get((definition, event_type, schema_version, destination))
        return NonRetryable(ErrorCode.IDENTITY_CONFLICT) if member is None else member


def _members_of(candidate: bytes) -> Iterator[Member]:
    """The members of a definition that came from a dispatcher. No delivery here refers to them, so they have no ID."""
    definition = DeliverySetDefinition.from_candidate(candidate)
    quad = definition.definition_quad()
    for one in definition.members:
        target, projection = one.projection_target, None
        if target.state == "required":
            projection = ProjectionTarget(target.projection_name, target.projection_version)
        yield Member(
            member_id=0,
            definition=quad,
            event_type=one.event_type,
            schema_version=one.event_schema_version,
            destination=one.destination,
            consumer_name=one.consumer_name,
            mandatory=one.mandatory,
            receipt_type=one.expected_receipt_type,
            receipt_schema_version=one.expected_receipt_schema_version,
            projection=projection,
        )
