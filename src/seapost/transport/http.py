"""Delivery over HTTP: one POST per batch, with strict validation of the response.

Only a complete 200 response of type `application/json`, within the size and time limits, with one result per
delivery in order, is accepted, alone or after progress reports. No other response counts as a receipt (DLV-06);
`statuses` maps it to an outcome.
The body is streamed, uncompressed, up to a limit, so an endless, slow or oversized response costs bounded
memory and time. Redirects are never followed.
"""

from __future__ import annotations

import asyncio
import ssl
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, fields, replace
from datetime import UTC, datetime
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, Self, override
from urllib.parse import urlsplit

from seapost.contracts.receipt_registry import DISPATCHER_RECEIPTS
from seapost.model.causes import SKIPPED, blocks_serial_queue
from seapost.model.delivery import Claim
from seapost.model.errors import AddressRefused, ContractError, InvalidSetting
from seapost.model.extras import require_extras
from seapost.model.failure import Blame, Failure
from seapost.model.outcome import ErrorCode, Outcome, Retryable
from seapost.model.reference_labels import ROLLED_BACK, SENT, STALLED
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger, new_reference
from seapost.transport import progress_wire, token
from seapost.transport.address import PUBLIC_ONLY, AddressPolicy
from seapost.transport.base import BaseTransport
from seapost.transport.causes import is_exhaustion, network_cause, unreachable_label
from seapost.transport.deadline import NOT_SENT, Deadline
from seapost.transport.exchange import Client, Post, Response, Unreachable
from seapost.transport.headers import (
    DELIVERIES_MAX,
    ERROR_TEXT_BYTES,
    LAST_ATTEMPTS,
    NOT_STARTED,
    PROGRESS,
    TENANT_LIMIT,
    TIMEOUT,
    last_attempts,
    positive_integer,
)
from seapost.transport.http_lookup import HttpLookup
from seapost.transport.progress import OnProgress
from seapost.transport.protocol import DeliveryRequest, pack
from seapost.transport.request_limit import RequestLimit
from seapost.transport.retry_after import parse_retry_after
from seapost.transport.statuses import NO_RECEIPT, Meaning, may_hide_work, meaning_of
from seapost.transport.token import TokenSigner
from seapost.transport.wire import MEDIA_TYPE, PATH, encode_request
from seapost.transport.wire_responses import decode_response

if TYPE_CHECKING:
    import httpx

_log = get_logger("seapost.transport.http")

IDLE_CONNECTIONS_MAX: Final = 32
FAILURE_BYTES_MAX: Final = 512
"""A failed result without its message and traceback."""


@dataclass(frozen=True, slots=True)
class HttpLimits:
    """The limits of a transport and of one request.

    Attributes:
        connections_max: concurrent requests; by default, the caller alone limits them.
        envelope_bytes_max: envelopes in one request; a larger batch goes out in several requests.
        response_bytes_base, response_bytes_per_delivery: together the largest response that is read.
    """

    connections_max: int | None = None
    envelope_bytes_max: int = 8_388_608
    response_bytes_base: int = 65_536
    response_bytes_per_delivery: int = 16_384

    def __post_init__(self) -> None:
        """Refuse limits below 1."""
        for name in (field.name for field in fields(self)):
            if (value := getattr(self, name)) is not None and value < 1:
                raise InvalidSetting(f"{name}: must be at least 1, not {value}.")


DEFAULT_LIMITS: Final = HttpLimits()


class _InvalidResponse(Exception):
    """The 200 response is invalid. The message gives the reason without quoting the response."""


class _TooLarge(Exception):
    """A request of several deliveries was refused unprocessed: for their number or, with None, for its bytes."""

    def __init__(self, deliveries_max: int | None = None) -> None:
        self.deliveries_max = deliveries_max
        super().__init__()


class HttpTransport(BaseTransport):
    """Posts batches to one receiver.

    Args:
        url: where the receiver listens; without a path, the standard path is used.
        signer: signs a token for each request; None sends no token, for receivers that are protected otherwise.
        policy: where the transport may connect to; by default the public Internet only.
        transport: replaces the network, for a receiver inside the process. It needs the `httpx` extra.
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
        self._last_pause: Retryable | None = None
        self._client: Client
        if transport is None:
            require_extras("HttpTransport", "remote")
            from seapost.transport.connection import CheckedClient  # noqa: PLC0415 - loads aiohttp

            self._client = CheckedClient(
                url,
                policy,
                idle_max=limits.connections_max or IDLE_CONNECTIONS_MAX,
                connections_max=limits.connections_max,
                ssl_context=ssl_context,
                proxy=proxy,
            )
        else:
            require_extras("HttpTransport(transport=...)", "httpx")
            from seapost.transport.http_supplied import SuppliedClient  # noqa: PLC0415 - loads httpx

            self._client = SuppliedClient(transport)
        self.lookup = HttpLookup(self._url, signer, self._client)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_exception: object) -> None:
        await self.aclose()

    @override
    async def aclose(self) -> None:
        """Close the connections."""
        await self._client.aclose()

    @override
    async def deliver(
        self, claims: Sequence[Claim], *, timeout_seconds: float, on_progress: OnProgress | None = None
    ) -> Sequence[Outcome]:
        """One outcome for each claim, in order, within `timeout_seconds`; never raises for a bad peer."""
        are_webhooks = [claim.member.receipt_type in DISPATCHER_RECEIPTS for claim in claims]
        if any(are_webhooks):  # a third party must get neither a batch nor the workload's token
            unsent = Retryable(ErrorCode.ACK_INVALID, new_reference(), failure=Failure(Blame.CONSUMER))
            reason = "a webhook route needs webhook_secrets, and a publish_only route needs a broker's URL"
            _log.error(
                LogEvent.TRANSPORT_FAILED, destination=claims[0].destination, reason=reason, reference=unsent.reference
            )
            others = [claim for claim, is_webhook in zip(claims, are_webhooks, strict=True) if not is_webhook]
            results = iter(await self.deliver(others, timeout_seconds=timeout_seconds))
            return [unsent if is_webhook else next(results) for is_webhook in are_webhooks]
        outcomes: list[Outcome] = [NOT_SENT] * len(claims)
        deadline = Deadline(timeout_seconds)
        earlier_pause = self._last_pause
        waiting = deque(pack(claims, envelope_bytes_max=self._limits.envelope_bytes_max))
        while waiting:
            parcel, rest = self._learned.split(waiting.popleft())
            if rest is not None:
                waiting.appendleft(rest)
            try:
                answers = await self._send_request(replace(parcel.request, on_progress=on_progress), deadline)
            except _TooLarge as refusal:
                self._learn(parcel.request, refusal.deliveries_max)
                waiting.appendleft(parcel)
            else:
                for position, answer in zip(parcel.positions, answers, strict=True):
                    outcomes[position] = answer
                if claims[0].member.is_serial and any(map(blocks_serial_queue, answers)):
                    for position in (position for later in waiting for position in later.positions):
                        outcomes[position] = SKIPPED
                    break
            # A `Retry-After` also stops the other requests that are in progress.
            if self._last_pause is not earlier_pause or not deadline.allows_another_request():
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

    async def _send_request(self, request: DeliveryRequest, deadline: Deadline) -> list[Outcome]:
        """Send one request. Any failure except `_TooLarge` gives all of its deliveries the same outcome."""
        post: Post | None = None
        try:
            post = self._post(request, deadline)
            async with asyncio.timeout_at(deadline.at):
                return await self._exchange(request, post)
        except _TooLarge:
            raise
        except (AddressRefused, Unreachable) as error:
            # The consumer was never reached, so no delivery of this batch can have been the cause.
            event = (
                LogEvent.TRANSPORT_ADDRESS_REFUSED if isinstance(error, AddressRefused) else LogEvent.TRANSPORT_FAILED
            )
            outcome = _failed(request, event, Meaning(ErrorCode.DEPENDENCY_UNAVAILABLE, answered=True), error)
        except TimeoutError as error:
            meaning = Meaning(ErrorCode.TIMEOUT, answered=post is None or not post.is_sent)
            is_own = post is not None and not (post.is_attempted or post.is_sent)
            outcome = _failed(request, LogEvent.TRANSPORT_FAILED, meaning, error, is_own=is_own)
        except (_InvalidResponse, ContractError) as error:
            outcome = _failed(request, LogEvent.TRANSPORT_RESPONSE_REFUSED, NO_RECEIPT, error)
        except Exception as error:  # noqa: BLE001 - no peer or library error may stop the dispatcher
            meaning = Meaning(ErrorCode.DEPENDENCY_UNAVAILABLE, answered=False)
            outcome = _failed(request, LogEvent.TRANSPORT_FAILED, meaning, error)
        return [outcome] * len(request.deliveries)

    async def _exchange(self, request: DeliveryRequest, post: Post) -> list[Outcome]:
        count = len(request.deliveries)
        size_max = self._limits.response_bytes_base + self._limits.response_bytes_per_delivery * count
        try:
            async with self._client.send(post) as response:
                if response.status != HTTPStatus.OK:
                    return [self._refused(request, response, len(post.body))] * count
                answer = await _read(response, request, size_max)
        except Exception:
            # A server that answers 413 and closes without reading the body resets the connection, and the 413 is lost.
            if post.is_cut and count > 1:
                raise _TooLarge from None
            raise
        return decode_response(answer, request, body_bytes_max=size_max)

    def _post(self, request: DeliveryRequest, deadline: Deadline) -> Post:
        body = encode_request(request)
        headers = {
            "content-type": MEDIA_TYPE,
            "accept": MEDIA_TYPE,
            "accept-encoding": "identity",
            "user-agent": "seapost",
        }
        if mask := last_attempts(request):
            headers[LAST_ATTEMPTS] = mask
        if (capacity := self._limits.response_bytes_per_delivery - FAILURE_BYTES_MAX) > 0:
            headers[ERROR_TEXT_BYTES] = str(capacity)
        if request.on_progress is not None:
            headers[PROGRESS] = "1"
        if request.has_tenant_limit:
            headers[TENANT_LIMIT] = "1"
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

        def time_left() -> dict[str, str]:  # waiting for a connection uses some of the consumer's time
            return {TIMEOUT: str(round(deadline.answer_seconds() * 1000))}

        return Post(self._url, headers, body, deadline.timeout_seconds, time_left)

    def _refused(self, request: DeliveryRequest, response: Response, body_bytes: int) -> Retryable:
        """Map a status other than 200 to the outcome of every delivery, without reading the body."""
        meaning = meaning_of(response.status)
        deliveries_max = positive_integer(response.headers.get(DELIVERIES_MAX))
        if deliveries_max is not None and deliveries_max < len(request.deliveries):
            raise _TooLarge(deliveries_max)
        is_unstarted = response.headers.get(NOT_STARTED) == "1"
        reference = new_reference(f"http-{response.status}", flag=ROLLED_BACK if is_unstarted else "")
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
            return Retryable(meaning.code, reference, wait, failure=Failure(Blame.EVENT))
        _log.warning(
            LogEvent.TRANSPORT_RESPONSE_REFUSED,
            destination=request.destination,
            status=response.status,
            reference=reference,
        )
        answered, failure = (
            meaning.answered,
            Failure(Blame.CONSUMER, may_hide_work(response.status) and not is_unstarted),
        )
        outcome = Retryable(meaning.code, reference, wait, answered=answered, reached=not answered, failure=failure)
        if outcome.pauses_destination:
            self._last_pause = outcome
        return outcome


def _failed(
    request: DeliveryRequest, event: LogEvent, meaning: Meaning, error: Exception, *, is_own: bool = False
) -> Retryable:
    """Log a request that got no valid response, and return an outcome that refers to the log record."""
    label = unreachable_label(error) if meaning.answered else "disconnected"
    label = label if meaning.code is ErrorCode.DEPENDENCY_UNAVAILABLE else ""
    is_own |= is_exhaustion(error)
    if is_own:
        label = STALLED if meaning.answered else STALLED + SENT
    reference = new_reference(label)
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
    is_sent, counted = not meaning.answered, False if is_own else None
    failure = Failure(
        Blame.DISPATCHER if is_own else Blame.CONSUMER if meaning is NO_RECEIPT else Blame.NETWORK, is_sent
    )
    return Retryable(meaning.code, reference, answered=not is_sent, reached=is_sent, counted=counted, failure=failure)


async def _read(response: Response, request: DeliveryRequest, size_max: int) -> bytes:
    """Read the whole body, checking its content type, encoding and size.

    Raises the network error if the connection closes before the body is complete.
    """
    media_type = response.headers.get("content-type", "").partition(";")[0].strip().lower()
    on_progress = request.on_progress if media_type == progress_wire.MEDIA_TYPE else None
    if on_progress is not None:
        size_max *= 2  # a result can be in a report and in the response
    elif media_type != MEDIA_TYPE:
        raise _InvalidResponse("the response is not application/json")
    if response.headers.get("content-encoding", "identity").strip().lower() != "identity":
        raise _InvalidResponse("the response must not be compressed")
    announced = response.headers.get("content-length", "")
    if announced.isascii() and announced.isdigit() and int(announced[:20]) > size_max:
        raise _InvalidResponse("the response's Content-Length exceeds the size limit")
    if on_progress is None:
        body = await response.read(size_max)
    else:
        body = await progress_wire.read_stream(response.next_part, request, on_progress, size_max)
    if body is None:
        raise _InvalidResponse("the response exceeds the size limit")
    return body
