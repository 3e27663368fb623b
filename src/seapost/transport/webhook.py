"""Deliveries to an endpoint that knows nothing of Seapost: one signed POST per event, and any 2xx is success.

The dispatcher writes the receipt itself, so it is a `WebhookReceipt`, and only routes that expect one are sent.
"""

import asyncio
import ssl
from collections import deque
from collections.abc import Mapping, Sequence
from contextlib import nullcontext, suppress
from dataclasses import replace
from typing import Final, Self, override
from uuid import UUID

from seapost.contracts.receipt_registry import WEBHOOK_RECEIPT
from seapost.model.delivery import Claim
from seapost.model.errors import InvalidSetting
from seapost.model.failure import Blame, Failure
from seapost.model.outcome import ErrorCode, Outcome, Retryable
from seapost.transport.address import PUBLIC_ONLY, AddressPolicy
from seapost.transport.base import BaseTransport
from seapost.transport.deadline import NOT_SENT, Deadline
from seapost.transport.progress import OnProgress, reporting
from seapost.transport.webhook_message import MEDIA_TYPES, Format, Request, WebhookSigner
from seapost.transport.webhook_peer import OnGone, Peer, WebhookRequests, misrouted

CONCURRENCY: Final = 16
CONCURRENCY_MAX: Final = 256
HUNG_REMEMBERED_MAX: Final = 1_024

_WAITING: Final = Retryable(
    ErrorCode.CAPACITY_PROTECTED, "endpoint_waiting", counted=False, failure=Failure(Blame.NONE)
)


class WebhookTransport(BaseTransport):
    """Posts each event to one URL with a Standard Webhooks signature (WHK-01..06).

    Args:
        url: the endpoint, used exactly as given.
        secrets: `whsec_` secrets. Each signs every request.
        body_format: `json`, or `cloudevents` for structured CloudEvents 1.0.
        concurrency: maximum simultaneous requests, across all batches. Events that have timed out get half of them.
        authorization: the value of the `Authorization` header, if the endpoint requires one.
        headers: further headers, such as `{"X-Api-Key": key}`. They are never logged or stored.
        policy: the allowed addresses; by default the public Internet.
        proxy: the URL of an HTTP proxy. Environment variables are ignored.
        on_gone: whether a 410 pauses the destination or fails its event. `auto` pauses if different events get one and
            none is accepted.

    Raises:
        AddressRefused: the URL has a form that is never allowed.
        InvalidSetting: another argument is invalid.
    """

    def __init__(
        self,
        url: str,
        *,
        secrets: Sequence[str],
        body_format: Format = "json",
        concurrency: int = CONCURRENCY,
        authorization: str | None = None,
        headers: Mapping[str, str] | None = None,
        policy: AddressPolicy = PUBLIC_ONLY,
        proxy: str | None = None,
        ssl_context: ssl.SSLContext | None = None,
        on_gone: OnGone = "auto",
    ) -> None:
        if on_gone not in {"auto", "pause", "retry"}:
            raise InvalidSetting("webhook_gone: must be auto, pause or retry.")
        if body_format not in MEDIA_TYPES:
            raise InvalidSetting("webhook_format: must be json or cloudevents.")
        if type(concurrency) is not int or not 1 <= concurrency <= CONCURRENCY_MAX:
            raise InvalidSetting(f"webhook_concurrency: must be an integer from 1 to {CONCURRENCY_MAX}.")
        self._request = Request(
            policy.check_url(url), WebhookSigner(secrets), body_format, authorization, headers=headers
        )
        self._concurrency = concurrency
        self._slots = asyncio.Semaphore(concurrency)
        self._hung: deque[UUID] = deque(maxlen=HUNG_REMEMBERED_MAX)
        self._hung_slots = asyncio.Semaphore(max(1, concurrency // 2))
        from seapost.transport.connection import CheckedClient  # noqa: PLC0415 - loads aiohttp

        self._client = CheckedClient(url, policy, idle_max=concurrency, ssl_context=ssl_context, proxy=proxy)
        self._peer = Peer(self._client, on_gone)
        self.on_resend = self._note_resend

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_exception: object) -> None:
        await self.aclose()

    @override
    async def aclose(self) -> None:
        """Close the connections."""
        await self._client.aclose()

    def _note_resend(self) -> None:
        """Stop relying on earlier failures, because an operator has asked for deliveries to be sent again."""
        self._hung.clear()
        self._peer.note_resend()

    @override
    async def deliver(
        self, claims: Sequence[Claim], *, timeout_seconds: float, on_progress: OnProgress | None = None
    ) -> Sequence[Outcome]:
        """Return one outcome per claim within `timeout_seconds`.

        Unsent claims are deferred once half the time has passed, or the endpoint is unreachable or asks for a pause.
        """
        requests, waiting = WebhookRequests(timeout_seconds), deque(enumerate(claims))
        peer, deadline = self._peer, Deadline(timeout_seconds)
        interruptions = peer.interruptions

        def may_send() -> bool:
            return bool(waiting) and peer.interruptions == interruptions and deadline.allows_another_request()

        async def work() -> None:
            while waiting:
                async with self._slots:
                    if not await peer.pace(may_send):
                        return
                    position, claim = waiting.popleft()
                    if claim.member.receipt_type != WEBHOOK_RECEIPT.name:
                        requests.outcomes[position] = misrouted(claim)
                    else:
                        await self._send(claim, requests, position)

        def by_event[T](values: dict[int, T]) -> dict[UUID, T]:
            return {claims[position].fence.event_id: value for position, value in values.items()}

        with (
            suppress(TimeoutError),
            reporting(on_progress, lambda: (by_event(requests.outcomes), by_event(requests.running))),
        ):
            async with asyncio.timeout_at(deadline.at), asyncio.TaskGroup() as group:
                for _ in range(min(self._concurrency, len(claims))):
                    group.create_task(work())
        peer.revise(requests)
        unsent = replace(NOT_SENT, backoff_seconds=0.0)  # the destination's hold or circuit breaker keeps it back
        return [requests.outcomes.get(position, unsent) for position in range(len(claims))]

    async def _send(self, claim: Claim, requests: WebhookRequests, position: int) -> None:
        has_hung = claim.attempt_number > 1 and claim.fence.event_id in self._hung
        if has_hung and self._hung_slots.locked():
            requests.outcomes[position] = replace(_WAITING, reference=self._peer.outage or _WAITING.reference)
            return
        try:
            async with self._hung_slots if has_hung else nullcontext():
                await self._peer.send(claim, self._request, requests, position)
        except asyncio.CancelledError:
            self._hung.append(claim.fence.event_id)
            raise
        del requests.running[position]
