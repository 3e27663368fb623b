"""Deliveries to an endpoint that knows nothing of Seapost: one signed POST per event, and any 2xx is success.

The dispatcher writes the receipt itself, so it is a `WebhookReceipt`, and only routes that expect one are sent.
"""

from __future__ import annotations

import asyncio
import math
import re
import ssl
import time
from collections import deque
from collections.abc import Sequence
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Final, Literal, Self, TypeVar
from uuid import UUID

from seapost.contracts.ack import ack_bytes
from seapost.contracts.canonical import encode
from seapost.contracts.digest import ALGORITHM
from seapost.contracts.receipt_registry import WEBHOOK_RECEIPT
from seapost.contracts.receipts import WebhookReceipt
from seapost.model.causes import STALLED
from seapost.model.delivery import Claim
from seapost.model.errors import AddressRefused, InvalidSetting
from seapost.model.outcome import Acknowledged, ErrorCode, Outcome, Retryable
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger, new_reference
from seapost.transport.address import PUBLIC_ONLY, AddressPolicy
from seapost.transport.causes import is_exhaustion, network_cause, unreachable_label
from seapost.transport.deadline import NOT_SENT, Deadline
from seapost.transport.exchange import Post, Response, Unreachable
from seapost.transport.progress import OnProgress, reporting
from seapost.transport.refusals import Kind, Refusals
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

QUIET_SECONDS: Final = 60.0
"""No 410 pauses a destination this soon after a success, because only an operator ends the pause."""

_SUCCESS_STATUSES: Final = range(200, 300)
_GATEWAY_STATUSES: Final = frozenset({502, 504})
_ENDPOINT_STATUSES: Final = frozenset({*range(300, 400), 401, 405, 407, 503})
"""These count towards the circuit breaker. Others may concern one event, which must not stop the rest."""
_NOT_A_WEBHOOK: Final = (
    "the event was appended for a route that expects a consumer receipt; "
    "declare a new destination with webhook=True, replay to it and retire this one"
)
_HEADER_VALUE: Final = re.compile(r"[!-~]([ -~]{0,8000}[!-~])?")

T = TypeVar("T")
OnGone = Literal["auto", "pause", "retry"]


@dataclass(slots=True)
class _Call:
    """The state of one `deliver`, by the position of the claim.

    Attributes:
        running: when each request in progress started.
        doubtful: each refusal that may yet prove to be the endpoint's, not the event's.
        may_pause: an event got its first 410.
    """

    timeout_seconds: float
    outcomes: dict[int, Outcome] = field(default_factory=dict[int, Outcome])
    running: dict[int, float] = field(default_factory=dict[int, float])
    doubtful: dict[int, tuple[Kind, Retryable]] = field(default_factory=dict[int, tuple[Kind, Retryable]])
    may_pause: bool = False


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
        self._on_gone = on_gone
        self._refusals = Refusals()
        self._accepted_at = -math.inf
        self._turn = asyncio.Lock()
        from seapost.transport.connection import CheckedClient  # noqa: PLC0415 - loads aiohttp

        self._client = CheckedClient(url, policy, idle_max=concurrency, ssl_context=ssl_context, proxy=proxy)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_exception: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Close the connections."""
        await self._client.aclose()

    async def deliver(
        self, claims: Sequence[Claim], *, timeout_seconds: float, on_progress: OnProgress | None = None
    ) -> Sequence[Outcome]:
        """Return one outcome per claim within `timeout_seconds`.

        Unsent claims are deferred once half the time has passed, or the endpoint is unreachable or asks for a pause.
        """
        call, waiting = _Call(timeout_seconds), deque(enumerate(claims))
        deadline, interruptions, began_at = Deadline(timeout_seconds), self._interruptions, time.monotonic()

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
                    call.running[position] = time.monotonic()
                    await self._send(claim, call, position)
                    del call.running[position]

        def by_event(values: dict[int, T]) -> dict[UUID, T]:
            return {claims[position].fence.event_id: value for position, value in values.items()}

        with suppress(TimeoutError), reporting(on_progress, lambda: (by_event(call.outcomes), by_event(call.running))):
            async with asyncio.timeout_at(deadline.at), asyncio.TaskGroup() as group:
                for _ in range(min(self._concurrency, len(claims))):
                    _ = group.create_task(work())
        if self._accepted_at < began_at:
            self._blame_endpoint(call)
        return [call.outcomes.get(position, NOT_SENT) for position in range(len(claims))]

    async def _send(self, claim: Claim, call: _Call, position: int) -> None:
        """Store the outcome before reading the body, so that a timeout there cannot undo a 2xx."""
        outcomes = call.outcomes
        if claim.member.receipt_type != WEBHOOK_RECEIPT.name:
            reference = "route_not_webhook-" + _report(claim, _NOT_A_WEBHOOK)
            outcomes[position] = Retryable(ErrorCode.ACK_INVALID, reference)
            return
        post, exchange = None, AsyncExitStack()
        try:
            post = self._request(claim, call.timeout_seconds)
            response = await exchange.enter_async_context(self._client.send(post))
        except asyncio.CancelledError:
            label = "" if post is None or post.is_attempted else STALLED
            reference = _report(claim, "no response in time", label)
            outcomes[position] = Retryable(ErrorCode.TIMEOUT, reference, counted=not label)
            raise
        except Exception as error:  # noqa: BLE001 - no peer error may stop the other requests
            reached = not isinstance(error, AddressRefused | Unreachable)
            self._interruptions += not reached
            reason = str(error) if isinstance(error, AddressRefused) else network_cause(error) or type(error).__name__
            label = STALLED if is_exhaustion(error) else "disconnected" if reached else unreachable_label(error)
            outcomes[position] = Retryable(
                ErrorCode.DEPENDENCY_UNAVAILABLE,
                _report(claim, reason, label),
                reached=reached,
                counted=label != STALLED,
            )
            return
        async with exchange:
            if response.status in _SUCCESS_STATUSES:
                outcomes[position] = _accepted(claim, response.status)
                self._accepted_at = time.monotonic()
                self._throttle.succeeded(call.running[position])
                self._refusals.accepted()
            else:
                outcomes[position] = outcome = self._refused(claim, response, call, position)
                self._interruptions += outcome.holds_destination or outcome.gone
            await _discard_body(response)

    def _request(self, claim: Claim, timeout_seconds: float) -> Post:
        body = body_of(claim.envelope, self._format)
        headers = self._headers | self._signer.headers(str(claim.fence.event_id), int(time.time()), body)
        return Post(self._url, headers, body, timeout_seconds)

    def _refused(self, claim: Claim, response: Response, call: _Call, position: int) -> Retryable:
        status, started_at = response.status, call.running[position]
        reference = f"http-{status}-{_report(claim, f'the endpoint answered {status}')}"
        wish = parse_retry_after(response.headers.get("retry-after"), datetime.now(UTC))
        own = Retryable(meaning_of(status).code, reference, wish, counted=True)
        if status == HTTPStatus.TOO_MANY_REQUESTS or (status == HTTPStatus.SERVICE_UNAVAILABLE and wish):
            own = replace(own, counted=self._refusals.is_at_fault(claim))
            if self._refusals.add("limit", claim):
                return self._slow_down(own, started_at, may_hold=self._refusals.is_general("limit"))
        elif status in _GATEWAY_STATUSES:
            is_new = self._refusals.add("gateway", claim)
            if self._refusals.is_general("gateway"):
                own = replace(own, counted=False)
                return self._slow_down(own, started_at, may_hold=bool(wish)) if is_new else own
            call.doubtful[position] = "gateway", own
        elif status == HTTPStatus.GONE and self._on_gone == "pause":
            return _gone(own)
        elif status == HTTPStatus.GONE and self._on_gone == "auto":
            call.may_pause |= self._refusals.add("gone", claim)
            call.doubtful[position] = "gone", own
        elif status in _ENDPOINT_STATUSES:
            return replace(own, reached=False)
        return own

    def _slow_down(self, own: Retryable, started_at: float, *, may_hold: bool) -> Retryable:
        """Space the requests, and hold the destination if that is allowed and the pause is long."""
        now, wish = time.monotonic(), own.retry_after_seconds
        pause = self._throttle.refused(started_at, now)
        if not may_hold or not (wish or pause > WAIT_SECONDS_MAX):
            self._throttle.next_at = max(self._throttle.next_at, now + min(pause, WAIT_SECONDS_MAX))
            return own
        return Retryable(ErrorCode.CAPACITY_PROTECTED, own.reference, wish or pause, reached=False, counted=False)

    def _blame_endpoint(self, call: _Call) -> None:
        """After a call during which nothing was accepted, revise the refusals that have proved to be general."""
        is_quiet = time.monotonic() - self._accepted_at > QUIET_SECONDS
        is_gone = call.may_pause and is_quiet and self._refusals.is_general("gone")
        for position, (kind, own) in call.doubtful.items():
            if self._refusals.is_general(kind):
                call.outcomes[position] = _gone(own) if is_gone and kind == "gone" else replace(own, counted=False)
        if is_gone:
            self._refusals.paused()


def _gone(own: Retryable) -> Retryable:
    return replace(own, reached=False, counted=False, gone=True)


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


async def _discard_body(response: Response) -> None:
    """Reading a short body to its end lets the connection be reused."""
    with suppress(Exception):
        async with asyncio.timeout(RESPONSE_SECONDS_MAX):
            _ = await response.read(RESPONSE_BYTES_MAX)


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
