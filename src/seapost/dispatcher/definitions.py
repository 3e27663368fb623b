"""Sends a consumer what it asks for, within the same attempt: a delivery set's definition, or revisions (REF-11).

A consumer that does not ask gets neither, so earlier releases and other implementations see no new field.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final, Protocol, TypeGuard
from uuid import UUID

from seapost.dispatcher.context import Context
from seapost.model.delivery import Claim
from seapost.model.outcome import Outcome, Retryable
from seapost.store import delivery_set
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.transport.progress import OnProgress, Progress, deliver_with_progress
from seapost.transport.protocol import DEFINITION_REQUESTED, DEFINITIONS_MAX, Transport

TIME_LEFT_MIN: Final = 0.25
"""With a smaller share of the timeout left, the consumer waits for the next attempt."""

_LOG: Final = get_logger("seapost.dispatcher")


class Supply(Protocol):
    """Something that a consumer can ask for."""

    def is_request(self, answer: Retryable) -> bool:
        """Whether the answer asks for it."""
        ...

    async def supply(self, asking: Mapping[int, tuple[Claim, Retryable]]) -> dict[int, Claim]:
        """By position, the claims that are worth repeating, with what they asked for."""
        ...


@dataclass(frozen=True, slots=True)
class Definitions:
    """A `Supply` of the definitions of delivery sets."""

    context: Context

    def is_request(self, answer: Retryable) -> bool:
        """Whether the consumer lacks the delivery's set."""
        return answer.reference == DEFINITION_REQUESTED

    async def supply(self, asking: Mapping[int, tuple[Claim, Retryable]]) -> dict[int, Claim]:
        """The claims whose definition is registered here."""
        digests = list(dict.fromkeys(claim.member.definition.digest for claim, _ in asking.values()))
        async with self.context.session() as connection:
            found = await delivery_set.candidates(connection, digests[:DEFINITIONS_MAX])
        return {
            position: replace(claim, definition=definition)
            for position, (claim, _) in asking.items()
            if (definition := found.get(claim.member.definition.digest))
        }


@dataclass(frozen=True, slots=True)
class SupplyingTransport:
    """Wraps any transport."""

    context: Context
    transport: Transport
    supply: Supply

    async def deliver(
        self, claims: Sequence[Claim], *, timeout_seconds: float, on_progress: OnProgress | None = None
    ) -> Sequence[Outcome]:
        """Deliver, and repeat the claims for which the consumer asked, with what it asked for."""
        ends_at = self.context.clock() + timeout_seconds
        retried: set[UUID] = set()

        def report(progress: Progress) -> None:
            """A request beside a slow event does not wait for it; the next attempt gets its answer."""
            asked = {
                key: replace(one, counted=False) for key, one in progress.finished.items() if self._is_request(one)
            }
            if on_progress is not None:
                retried.update(asked)
                on_progress(progress._replace(finished={**progress.finished, **asked}))

        reporter = None if on_progress is None else report
        answers = await deliver_with_progress(self.transport, claims, timeout_seconds, reporter)
        if not isinstance(answers, Sequence) or len(answers) != len(claims):
            return answers  # for the caller to refuse
        asking = {
            position: replace(answer, counted=False)
            for position, answer in enumerate(answers)
            if self._is_request(answer)
        }
        if not asking:
            return answers
        outcomes = [asking.get(position, answer) for position, answer in enumerate(answers)]
        found = await self._supplied({position: (claims[position], answer) for position, answer in asking.items()})
        again = {
            position: found[position] for position in sorted(found) if claims[position].fence.event_id not in retried
        }
        left = ends_at - self.context.clock()
        if again and left >= TIME_LEFT_MIN * timeout_seconds and not self.context.stopping.requested.is_set():
            finished = {claim.fence.event_id: answer for claim, answer in zip(claims, answers, strict=True)}
            if on_progress is not None and len(asking) < len(claims):  # the repeated ones may be slow
                on_progress(Progress({key: one for key, one in finished.items() if not self._is_request(one)}, ()))
            repeated = await deliver_with_progress(self.transport, list(again.values()), left, reporter)
            for position, answer in zip(again, repeated, strict=True):
                outcomes[position] = answer
        return outcomes

    async def aclose(self) -> None:
        """Close the wrapped transport."""
        await self.transport.aclose()

    async def _supplied(self, asking: Mapping[int, tuple[Claim, Retryable]]) -> dict[int, Claim]:
        try:
            return await self.supply.supply(asking)
        except Exception as error:  # noqa: BLE001 - the other outcomes of the call must still be stored
            claim, _ = next(iter(asking.values()))
            _LOG.warning(LogEvent.DEFINITION_UNREADABLE, destination=claim.destination, exc_info=error)
            return {}

    def _is_request(self, answer: object) -> TypeGuard[Retryable]:
        return isinstance(answer, Retryable) and self.supply.is_request(answer)
