"""Deliveries to an endpoint that knows nothing of Seapost: one signed POST per event, and any 2xx is success.

The dispatcher writes the receipt itself, so it is a `WebhookReceipt`, and only routes that expect one are sent.
"""

from __future__ import annotations

import asyncio
import re
import ssl
import time
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Final, Self

import httpcore
import httpx

from seapost.contracts.ack import ack_bytes
from seapost.contracts.canonical import encode
from seapost.contracts.digest import ALGORITHM
from seapost.contracts.receipt_registry import WEBHOOK_RECEIPT
from seapost.contracts.receipts import WebhookReceipt
from seapost.model.delivery import Claim
from seapost.model.errors import AddressRefused, InvalidSetting
from seapost.model.outcome import Acknowledged, ErrorCode, Outcome, Retryable
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger, new_reference
from seapost.transport.address import PUBLIC_ONLY, AddressPolicy
from seapost.transport.causes import network_cause
from seapost.transport.connection import CONNECT_SECONDS_MAX, CheckedTransport
from seapost.transport.deadline import NOT_SENT, Deadline
from seapost.transport.retry_after import parse_retry_after
from seapost.transport.statuses import meaning_of
from seapost.transport.throttle import Throttle
from seapost.transport.webhook_message import MEDIA_TYPES, Format, WebhookSigner, body_of

_log = get_logger("seapost.transport.webhook")

CONCURRENCY: Final = 16
CONCURRENCY_MAX: Final = 256
RESPONSE_BYTES_MAX: Final = 65_536
RESPONSE_SECONDS_MAX: Final = 0.5

WAIT_SECONDS_MAX: Final = 1.0
"""A call waits this long for a throttled endpoint. A longer pause holds the destination instead."""

_OVERLOAD_STATUSES: Final = frozenset({429, 502, 504})
_ENDPOINT_STATUSES: Final = frozenset({*range(300, 400), 401, 405, 407, 410, 503})
"""These count towards the circuit breaker. Others may concern one event, which must not stop the rest."""
_UNREACHABLE: Final = (AddressRefused, httpcore.ConnectError, httpcore.ConnectTimeout, httpcore.ProxyError)
_NOT_A_WEBHOOK: Final = (
    "the event was appended for a route that expects a consumer receipt; "
    "declare a new destination with webhook=True, replay to it and retire this one"
)
_HEADER_VALUE: Final = re.compile(r"[!-~]([ -~]{0,8000}[!-~])?")


class WebhookTransport:
    """Posts each event to one URL with a Standard Webhooks signature (WHK-01..06).

    Args:
        url: the endpoint, used exactly as given.
        secrets: `whsec_` secrets. Each signs every request.
        body_format: `json`, or `cloudevents` for structured CloudEvents 1.0.
        concurrency: maximum simultaneous requests, across all batches.
        authorization: the value of the `Authorization` header, if the endpoint requires one.
        policy: the allowed addresses; by default the public Internet.
        proxy: the URL of an HTTP proxy. Environment variables are ignored.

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
        policy: AddressPolicy = PUBLIC_ONLY,
        proxy: str | None = None,
        ssl_context: ssl.SSLContext | None = None,
    ) -> None:
        if body_format not in MEDIA_TYPES:
            raise InvalidSetting("webhook_format: must be json or cloudevents.")
        if type(concurrency) is not int or not 1 <= concurrency <= CONCURRENCY_MAX:
            raise InvalidSetting(f"webhook_concurrency: must be an integer from 1 to {CONCURRENCY_MAX}.")
        self._url = policy.check_url(url)
        self._signer = WebhookSigner(secrets)
        self._format: Format = body_format
        self._headers = {"content-type": MEDIA_TYPES[body_format], "user-agent": "seapost"}
        if authorization is not None:
            if not _HEADER_VALUE.fullmatch(authorization):
                raise InvalidSetting("webhook_authorization: must be one line of printable ASCII.")
            self._headers["authorization"] = authorization
        self._concurrency = concurrency
        self._slots = asyncio.Semaphore(concurrency)
        self._interruptions = 0
        self._throttle = Throttle()
        self._turn = asyncio.Lock()
        if ssl_context is None and url.lower().startswith("https:"):
            ssl_context = httpcore.default_ssl_context()  # once: loading it for each connection blocks the event loop
        self._transport = CheckedTransport(policy, connections_max=concurrency, ssl_context=ssl_context, proxy=proxy)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_exception: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Close the connections."""
        await self._transport.aclose()

    async def deliver(self, claims: Sequence[Claim], *, timeout_seconds: float) -> Sequence[Outcome]:
        """Return one outcome per claim within `timeout_seconds`.

        Unsent claims are deferred once half the time has passed, or the endpoint is unreachable or asks for a pause.
        """
        outcomes: list[Outcome] = [NOT_SENT] * len(claims)
        deadline, interruptions = Deadline(timeout_seconds), self._interruptions
        waiting = deque(enumerate(claims))

        def may_send() -> bool:
            return bool(waiting) and self._interruptions == interruptions and deadline.allows_another_request()

        async def work() -> None:
            while waiting:
                async with self._slots:
                    async with self._turn:
                        while may_send() and (seconds := self._throttle.next_at - time.monotonic()) > 0:  # noqa: ASYNC110 - a refusal can extend the wait
                            await asyncio.sleep(seconds)
                        if not may_send():
                            return
                        self._throttle.started(time.monotonic())
                    position, claim = waiting.popleft()
                    await self._send(claim, outcomes, position, timeout_seconds)

        with suppress(TimeoutError):
            async with asyncio.timeout_at(deadline.at), asyncio.TaskGroup() as group:
                for _ in range(min(self._concurrency, len(claims))):
                    _ = group.create_task(work())
        return outcomes

    async def _send(self, claim: Claim, outcomes: list[Outcome], position: int, timeout_seconds: float) -> None:
        """Store the outcome before reading the body, so that a timeout there cannot undo a 2xx."""
        if claim.member.receipt_type != WEBHOOK_RECEIPT.name:
            reference = "route_not_webhook-" + _report(claim, _NOT_A_WEBHOOK)
            outcomes[position] = Retryable(ErrorCode.ACK_INVALID, reference)
            return
        started_at = time.monotonic()
        try:
            response = await self._transport.handle_async_request(self._request(claim, timeout_seconds))
        except asyncio.CancelledError:
            outcomes[position] = Retryable(ErrorCode.TIMEOUT, _report(claim, "no response in time"))
            raise
        except Exception as error:  # noqa: BLE001 - no peer error may stop the other requests
            reached = not isinstance(error, _UNREACHABLE)
            self._interruptions += not reached
            reason = str(error) if isinstance(error, AddressRefused) else network_cause(error) or type(error).__name__
            reference = _report(claim, reason, "disconnected" if reached else "unreachable")
            outcomes[position] = Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, reference, reached=reached)
            return
        try:
            if response.is_success:
                outcomes[position] = _accepted(claim, response.status_code)
                self._throttle.succeeded(started_at)
            else:
                outcomes[position] = self._refused(claim, response, started_at)
            await _discard_body(response)
        finally:
            await response.aclose()

    def _request(self, claim: Claim, timeout_seconds: float) -> httpx.Request:
        body = body_of(claim.envelope, self._format)
        headers = self._headers | self._signer.headers(str(claim.fence.event_id), int(time.time()), body)
        extensions = {"timeout": {"connect": CONNECT_SECONDS_MAX, "read": timeout_seconds}}
        return httpx.Request("POST", self._url, content=body, headers=headers, extensions=extensions)

    def _refused(self, claim: Claim, response: httpx.Response, started_at: float) -> Retryable:
        status = response.status_code
        reference = f"http-{status}-{_report(claim, f'the endpoint answered {status}')}"
        wish = parse_retry_after(response.headers.get("retry-after"), datetime.now(UTC))
        if status in _OVERLOAD_STATUSES or (status == HTTPStatus.SERVICE_UNAVAILABLE and wish):
            now = time.monotonic()
            pause = self._throttle.refused(started_at, now)
            if not wish and pause > WAIT_SECONDS_MAX:
                wish = pause
            elif not wish:
                self._throttle.next_at = max(self._throttle.next_at, now + pause)
            outcome = Retryable(ErrorCode.CAPACITY_PROTECTED, reference, wish, reached=False, counted=False)
        else:
            gone, reached = status == HTTPStatus.GONE, status not in _ENDPOINT_STATUSES
            outcome = Retryable(meaning_of(status).code, reference, wish, reached=reached, counted=not gone, gone=gone)
        self._interruptions += outcome.holds_destination or outcome.gone
        return outcome


def _report(claim: Claim, reason: str, label: str = "") -> str:
    reference = new_reference(label)
    _log.warning(
        LogEvent.TRANSPORT_FAILED,
        destination=claim.destination,
        event_id=claim.fence.event_id,
        reason=reason,
        reference=reference,
    )
    return reference


async def _discard_body(response: httpx.Response) -> None:
    """Reading a short body to its end lets the connection be reused."""
    left = RESPONSE_BYTES_MAX
    with suppress(Exception):
        async with asyncio.timeout(RESPONSE_SECONDS_MAX):
            async for part in response.aiter_raw():
                left -= len(part)
                if left < 0:
                    break


def _accepted(claim: Claim, status: int) -> Acknowledged:
    receipt = WebhookReceipt.assemble(
        destination=claim.destination,
        consumer_name=claim.member.consumer_name,
        event_id=str(claim.fence.event_id),
        event_type=claim.member.event_type,
        event_schema_version=claim.member.schema_version,
        event_envelope_digest_algorithm_version=ALGORITHM,
        event_envelope_sha256=claim.event_digest.hex(),
        webhook_receipt_ref=f"http-{status}-{claim.fence.attempt_id}",
        outcome="endpoint_answered_2xx",
    )
    return Acknowledged(encode(receipt.to_json()), ack_bytes(WEBHOOK_RECEIPT, receipt))
