"""Delivery over HTTP: one POST per batch, with strict validation of the response.

Only a complete 200 response of type `application/json`, within the size and time limits, with one result per
delivery in order, is accepted. No other response counts as a receipt (DLV-06); `statuses` maps it to an outcome.
The body is streamed, uncompressed, up to a limit, so an endless, slow or oversized response costs bounded
memory and time. Redirects are never followed.
"""

from __future__ import annotations

import asyncio
import ssl
from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final, Self
from urllib.parse import urlsplit

import httpcore
import httpx

from seapost.contracts.receipt_registry import DISPATCHER_RECEIPTS
from seapost.model.delivery import Claim
from seapost.model.errors import AddressRefused, ContractError, InvalidSetting
from seapost.model.outcome import ErrorCode, Outcome, Retryable
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger, new_reference
from seapost.transport import token
from seapost.transport.address import PUBLIC_ONLY, AddressPolicy
from seapost.transport.causes import network_cause
from seapost.transport.connection import CONNECT_SECONDS_MAX, CheckedTransport
from seapost.transport.deadline import NOT_SENT, Deadline
from seapost.transport.headers import ACCEPT_CODES, DELIVERIES_MAX, OPTIONAL_CODES, TIMEOUT, positive_integer
from seapost.transport.http_lookup import HttpLookup
from seapost.transport.protocol import DeliveryRequest, pack
from seapost.transport.request_limit import RequestLimit
from seapost.transport.retry_after import parse_retry_after
from seapost.transport.statuses import NO_RECEIPT, Meaning, meaning_of
from seapost.transport.token import TokenSigner
from seapost.transport.wire import MEDIA_TYPE, PATH, decode_response, encode_request

_log = get_logger("seapost.transport.http")

CUT_UPLOAD_BYTES_MIN: Final = 65_536
"""A smaller upload that is interrupted is treated as a lost connection, not as a body limit."""

_NEVER_SENT: Final = (
    AddressRefused,
    httpcore.ConnectError,
    httpcore.ConnectTimeout,
    httpcore.PoolTimeout,
    httpcore.ProxyError,
    httpcore.UnsupportedProtocol,
    httpx.ConnectError,
    httpx.ConnectTimeout,
    httpx.PoolTimeout,
)
_TIMEOUTS: Final = (TimeoutError, httpcore.TimeoutException, httpx.TimeoutException)


@dataclass(frozen=True, slots=True)
class HttpLimits:
    """Size limits of one call.

    Attributes:
        envelope_bytes_max: envelopes in one request; a larger batch goes out in several requests.
        response_bytes_base, response_bytes_per_delivery: together the largest response that is read.
    """

    connections_max: int = 8
    envelope_bytes_max: int = 8_388_608
    response_bytes_base: int = 65_536
    response_bytes_per_delivery: int = 16_384

    def __post_init__(self) -> None:
        """Refuse limits below 1."""
        for name in ("connections_max", "envelope_bytes_max", "response_bytes_base", "response_bytes_per_delivery"):
            if (value := getattr(self, name)) < 1:
                raise InvalidSetting(f"{name}: must be at least 1, not {value}.")


DEFAULT_LIMITS: Final = HttpLimits()


class _InvalidResponse(Exception):
    """The 200 response is invalid. The message gives the reason without quoting the response."""


class _TooLarge(Exception):
    """A request of several deliveries was refused unprocessed: for their number or, with None, for its bytes."""

    def __init__(self, deliveries_max: int | None = None) -> None:
        self.deliveries_max = deliveries_max
        super().__init__()


class _Progress:
    """Whether any byte of the request may have reached the consumer, and whether the upload was interrupted."""

    __slots__ = ("_deadline", "is_cut", "is_sent")

    def __init__(self, deadline: Deadline, *, is_sent: bool) -> None:
        self._deadline = deadline
        self.is_sent = is_sent
        self.is_cut = False

    async def trace(self, name: str, info: Mapping[str, object]) -> None:
        """Called by httpcore at each step of the exchange."""
        if name.endswith("send_request_body.failed"):
            self.is_cut = True
        elif name.endswith("send_request_headers.started"):
            self.is_sent = True
            if isinstance(request := info.get("request"), httpcore.Request):
                # Waiting for a connection has used some of the consumer's time.
                key, left = TIMEOUT.encode(), _timeout_header(self._deadline).encode()
                request.headers = [(field, left if field == key else value) for field, value in request.headers]


def _timeout_header(deadline: Deadline) -> str:
    return str(round(deadline.answer_seconds() * 1000))


class HttpTransport:
    """Posts batches to one receiver.

    Args:
        url: where the receiver listens; without a path, the standard path is used.
        signer: signs a token for each call; None sends no token, for receivers that are protected otherwise.
        policy: where the transport may connect to; by default the public Internet only.
        transport: replaces the network, for a receiver inside the process.
        proxy: the URL of an HTTP proxy. Environment variables are ignored.

    Raises:
        AddressRefused: the URL has a form that is never allowed.
    """

    def __init__(
        self,
        url: str,
        *,
        signer: TokenSigner | None = None,
        policy: AddressPolicy = PUBLIC_ONLY,
        limits: HttpLimits = DEFAULT_LIMITS,
        ssl_context: ssl.SSLContext | None = None,
        transport: httpx.AsyncBaseTransport | None = None,
        proxy: str | None = None,
    ) -> None:
        policy.check_url(url)
        parts = urlsplit(url)
        self._url = parts._replace(path=PATH).geturl() if parts.path in {"", "/"} else url
        self._signer = signer
        self._limits = limits
        self._learned = RequestLimit()
        self._last_hold: Retryable | None = None
        self._is_traced = transport is None
        # No `httpx.AsyncClient`: its redirect and cookie handling is unwanted and would dominate the cost.
        self._transport = transport or CheckedTransport(
            policy, connections_max=limits.connections_max, ssl_context=ssl_context, proxy=proxy
        )
        self.has_receipt = HttpLookup(self._url, signer, self._transport)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_exception: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Close the connections."""
        await self._transport.aclose()

    async def deliver(self, claims: Sequence[Claim], *, timeout_seconds: float) -> Sequence[Outcome]:
        """One outcome for each claim, in order, within `timeout_seconds`; never raises for a bad peer."""
        hooks = [claim.member.receipt_type in DISPATCHER_RECEIPTS for claim in claims]
        if any(hooks):  # a third party must get neither a batch nor the workload's token
            unsent = Retryable(ErrorCode.ACK_INVALID, new_reference())
            reason = "a webhook route needs webhook_secrets, and a publish_only route needs a broker's URL"
            _log.error(
                LogEvent.TRANSPORT_FAILED, destination=claims[0].destination, reason=reason, reference=unsent.reference
            )
            others = [claim for claim, hook in zip(claims, hooks, strict=True) if not hook]
            results = iter(await self.deliver(others, timeout_seconds=timeout_seconds))
            return [unsent if hook else next(results) for hook in hooks]
        outcomes: list[Outcome] = [NOT_SENT] * len(claims)
        deadline = Deadline(timeout_seconds)
        earlier_hold = self._last_hold
        waiting = deque(pack(claims, envelope_bytes_max=self._limits.envelope_bytes_max))
        while waiting:
            parcel, rest = self._learned.split(waiting.popleft())
            if rest is not None:
                waiting.appendleft(rest)
            try:
                answers = await self._call(parcel.request, deadline)
            except _TooLarge as refusal:
                self._learn(parcel.request, refusal.deliveries_max)
                waiting.appendleft(parcel)
            else:
                for position, answer in zip(parcel.positions, answers, strict=True):
                    outcomes[position] = answer
            # A `Retry-After` also stops the other calls that are in progress.
            if self._last_hold is not earlier_hold or not deadline.allows_another_request():
                break
        return outcomes

    def _learn(self, request: DeliveryRequest, deliveries_max: int | None) -> None:
        self._learned.refused(request, deliveries_max)
        _log.info(
            LogEvent.TRANSPORT_LIMIT_LEARNED,
            destination=request.destination,
            body_bytes_max=self._learned.body_bytes_max,
            deliveries_max=self._learned.deliveries_max,
        )

    async def _call(self, request: DeliveryRequest, deadline: Deadline) -> list[Outcome]:
        """Send one request. Any failure except `_TooLarge` gives all of its deliveries the same outcome."""
        progress = _Progress(deadline, is_sent=not self._is_traced)
        try:
            async with asyncio.timeout_at(deadline.at):
                return await self._exchange(request, progress, deadline)
        except _TooLarge:
            raise
        except _NEVER_SENT as error:
            # The consumer was never reached, so no delivery of this batch can have been the cause.
            event = (
                LogEvent.TRANSPORT_ADDRESS_REFUSED if isinstance(error, AddressRefused) else LogEvent.TRANSPORT_FAILED
            )
            outcome = _failed(request, event, Meaning(ErrorCode.DEPENDENCY_UNAVAILABLE, answered=True), error)
        except _TIMEOUTS as error:
            meaning = Meaning(ErrorCode.TIMEOUT, answered=not progress.is_sent)
            outcome = _failed(request, LogEvent.TRANSPORT_FAILED, meaning, error)
        except (_InvalidResponse, ContractError) as error:
            outcome = _failed(request, LogEvent.TRANSPORT_RESPONSE_REFUSED, NO_RECEIPT, error)
        except Exception as error:  # noqa: BLE001 - no peer or library error may stop the dispatcher
            meaning = Meaning(ErrorCode.DEPENDENCY_UNAVAILABLE, answered=False)
            outcome = _failed(request, LogEvent.TRANSPORT_FAILED, meaning, error)
        return [outcome] * len(request.deliveries)

    async def _exchange(self, request: DeliveryRequest, progress: _Progress, deadline: Deadline) -> list[Outcome]:
        body = encode_request(request)
        timeout = httpx.Timeout(deadline.timeout_seconds, connect=min(CONNECT_SECONDS_MAX, deadline.timeout_seconds))
        post = httpx.Request(
            "POST",
            self._url,
            content=body,
            headers=self._headers(request, body, deadline),
            extensions={"timeout": timeout.as_dict(), "trace": progress.trace},
        )
        try:
            response = await self._transport.handle_async_request(post)
        except (httpcore.NetworkError, httpcore.RemoteProtocolError):
            # A server that answers 413 and closes without reading the body resets the connection, and the 413 is lost.
            if progress.is_cut and len(request.deliveries) > 1 and len(body) >= CUT_UPLOAD_BYTES_MIN:
                raise _TooLarge from None
            raise
        try:
            if response.status_code != httpx.codes.OK:
                return [self._refused(request, response, len(body))] * len(request.deliveries)
            size_max = self._limits.response_bytes_base + self._limits.response_bytes_per_delivery * len(
                request.deliveries
            )
            answer = await _read(response, size_max)
        finally:
            await response.aclose()
        return decode_response(answer, request, body_bytes_max=size_max)

    def _headers(self, request: DeliveryRequest, body: bytes, deadline: Deadline) -> dict[str, str]:
        headers = {
            "content-type": MEDIA_TYPE,
            "accept": MEDIA_TYPE,
            "accept-encoding": "identity",
            "user-agent": "seapost",
            ACCEPT_CODES: OPTIONAL_CODES,
            TIMEOUT: _timeout_header(deadline),
        }
        if self._signer is not None:
            bearer = self._signer.mint(
                audience=request.consumer_name,
                scope=token.DELIVER_SCOPE,
                purpose=token.DELIVER_PURPOSE,
                bindings=token.delivery_bindings(
                    destination=request.destination,
                    consumer_name=request.consumer_name,
                    delivery_count=len(request.deliveries),
                    body=body,
                ),
            )
            headers["authorization"] = f"Bearer {bearer}"
        return headers

    def _refused(self, request: DeliveryRequest, response: httpx.Response, body_bytes: int) -> Retryable:
        """Map a status other than 200 to the outcome of every delivery, without reading the body."""
        meaning = meaning_of(response.status_code)
        deliveries_max = positive_integer(response.headers.get(DELIVERIES_MAX))
        if deliveries_max is not None and deliveries_max < len(request.deliveries):
            raise _TooLarge(deliveries_max)
        reference = new_reference(f"http-{response.status_code}")
        wait = parse_retry_after(response.headers.get("retry-after"), datetime.now(UTC))
        if meaning.code is ErrorCode.EVENT_TOO_LARGE:
            first, *others = request.deliveries
            if others:
                raise _TooLarge
            _log.error(
                LogEvent.TRANSPORT_EVENT_TOO_LARGE,
                destination=request.destination,
                event_id=first.event_id,
                body_bytes=body_bytes,
                reference=reference,
            )
            return Retryable(meaning.code, reference, wait)
        _log.warning(
            LogEvent.TRANSPORT_RESPONSE_REFUSED,
            destination=request.destination,
            status=response.status_code,
            reference=reference,
        )
        outcome = Retryable(meaning.code, reference, wait, answered=meaning.answered, reached=not meaning.answered)
        if outcome.holds_destination:
            self._last_hold = outcome
        return outcome


def _failed(request: DeliveryRequest, event: LogEvent, meaning: Meaning, error: Exception) -> Retryable:
    """Log a call that got no valid response, and return an outcome that refers to the log record."""
    label = "unreachable" if meaning.answered else "disconnected"
    reference = new_reference(label if meaning.code is ErrorCode.DEPENDENCY_UNAVAILABLE else "")
    reason = str(error) if isinstance(error, _InvalidResponse | AddressRefused) else network_cause(error)
    _log.warning(
        event,
        destination=request.destination,
        code=meaning.code,
        deliveries=len(request.deliveries),
        reason=error.rule if isinstance(error, ContractError) else reason,
        reference=reference,
        exc_info=error,
    )
    return Retryable(meaning.code, reference, answered=meaning.answered, reached=not meaning.answered)


async def _read(response: httpx.Response, size_max: int) -> bytes:
    """Read the whole body, checking its content type, encoding and size.

    Raises the network error if the connection closes before the body is complete.
    """
    if response.headers.get("content-type", "").partition(";")[0].strip().lower() != MEDIA_TYPE:
        raise _InvalidResponse("the response is not application/json")
    if response.headers.get("content-encoding", "identity").strip().lower() != "identity":
        raise _InvalidResponse("the response must not be compressed")
    announced = response.headers.get("content-length", "")
    if announced.isascii() and announced.isdigit() and int(announced[:20]) > size_max:
        raise _InvalidResponse("the response's Content-Length exceeds the size limit")
    body = bytearray()
    async for part in response.aiter_raw():
        body += part
        if len(body) > size_max:
            raise _InvalidResponse("the response exceeds the size limit")
    return bytes(body)
