"""The receiver: an ASGI application that takes deliveries for one or more inboxes.

| Path | |
|---|---|
| `POST /seapost/v1/deliveries` | a batch in the format `seapost.delivery.v1`, one result for each delivery |
| `POST /seapost/v1/receipts/read` | the targeted read of one receipt |
| `GET /livez` | the process answers |
| `GET /readyz` | every inbox can do work |
| `GET /metrics` | Prometheus text format, unless the receiver is part of a site |

Order of checks: capacity, type and size of the body, token, digest of the body, protocol, consumer, bindings.
The request is not parsed until its signature is verified. An event's outcome is always a result in a 200
response; any other status reports a failure of the whole request and says nothing about an event.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, replace
from functools import partial
from hashlib import sha256
from http import HTTPStatus
from typing import Final

from fastapi import FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from starlette.exceptions import HTTPException

from seapost.contracts.canonical import DocumentLimits, parse
from seapost.database.sqlstates import is_unavailable
from seapost.inbox.receipts.reading import ReceiptReadRequest
from seapost.inbox.receiving.receive import Receiving
from seapost.inbox.receiving.versions import Versions, by_consumer
from seapost.model.errors import ContractError, InvalidSetting, InvalidToken, SwitchUnderWay
from seapost.server.body import read_body
from seapost.server.openapi import describe
from seapost.server.probe import READY_SECONDS_MAX, Probe
from seapost.server.problems import Refusal, problem, problem_of_status
from seapost.server.reporting import Send, answer_with_reports
from seapost.telemetry import metrics
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger, new_reference
from seapost.transport import token, wire, wire_responses
from seapost.transport.capacity import Capacity, Slot
from seapost.transport.deadline import ANSWER_SECONDS_MIN, Deadline
from seapost.transport.headers import (
    DELIVERIES_MAX,
    ERROR_TEXT_BYTES,
    LAST_ATTEMPTS,
    NOT_STARTED,
    PROGRESS,
    TENANT_LIMIT,
    TIMEOUT,
    positive_integer,
    with_last_attempts,
)
from seapost.transport.progress import Progress
from seapost.transport.progress_wire import encode_progress
from seapost.transport.token import TokenClaims, TokenVerifier

_log = get_logger("seapost.server")

RECEIPT_BODY_BYTES_MAX: Final = 65_536

Lifespan = Callable[[FastAPI], AbstractAsyncContextManager[None]]


@dataclass(frozen=True, slots=True)
class RequestLimits:
    """Request limits of the receiver.

    Attributes:
        concurrency_max: maximum concurrent requests; further ones are rejected with 503, not queued. A request
            that only waits for slow handlers is not counted.
        handle_seconds: for the handlers of one request. The inbox answers shortly before that, or before the
            caller's own timeout, with what it has finished; 504 if it does not.
        retry_after_seconds: the `Retry-After` value sent when the receiver is busy or its database is unavailable.
    """

    body_bytes_max: int = 33_554_432
    body_seconds: float = 30.0
    deliveries_max: int = 1_000
    concurrency_max: int = 32
    handle_seconds: float = 60.0
    retry_after_seconds: int = 1

    def __post_init__(self) -> None:
        """Reject limits that would admit no request."""
        for name in (
            "body_bytes_max",
            "body_seconds",
            "deliveries_max",
            "concurrency_max",
            "handle_seconds",
            "retry_after_seconds",
        ):
            if (value := getattr(self, name)) <= 0:
                raise InvalidSetting(f"{name}: must be above 0, not {value}.")


class _Receiver:
    """The endpoints and their shared state."""

    def __init__(
        self,
        receivings: Mapping[tuple[str, str], Versions],
        verifier: TokenVerifier | None,
        settings: RequestLimits,
    ) -> None:
        self._receivings = receivings
        self._verifier = verifier
        self._settings = settings
        self._capacity = Capacity(settings.concurrency_max)
        checks = [receiving.ready for receiving in receivings.values()]
        self._probe = Probe(checks, min(READY_SECONDS_MAX, settings.handle_seconds))

    async def deliver(self, request: Request) -> Response:
        """Take a batch of deliveries."""
        arrived_at = time.monotonic()

        async def answer(send: Send | None) -> Response:
            work = partial(self._deliver, request.headers, arrived_at, send)
            return await self._guarded(request, work, self._settings.body_bytes_max)

        return await (answer_with_reports(answer) if request.headers.get(PROGRESS) == "1" else answer(None))

    async def read(self, request: Request) -> Response:
        """Read one receipt."""
        return await self._guarded(request, self._read, RECEIPT_BODY_BYTES_MAX)

    async def live(self) -> dict[str, str]:
        """Succeeds while the process runs. Ignores databases, so that their outage causes no restart."""
        return {"status": "ok"}

    async def ready(self) -> Response:
        """Succeeds if every inbox is ready."""
        if (error := await self._probe.failure()) is not None:
            reference = new_reference()
            _log.warning(LogEvent.REQUEST_FAILED, path="/readyz", reference=reference, exc_info=error)
            return problem(HTTPStatus.SERVICE_UNAVAILABLE, "not-ready", reference=reference)
        return Response('{"status":"ok"}', media_type="application/json")

    async def metrics(self) -> Response:
        """The metrics of this process, in the Prometheus text format."""
        await asyncio.gather(*(versions.start_sampling() for versions in self._receivings.values()))
        return Response(metrics.exposition(), headers={"content-type": metrics.CONTENT_TYPE})

    async def _guarded(
        self, request: Request, work: Callable[[Slot, TokenClaims | None, bytes], Awaitable[bytes]], bytes_max: int
    ) -> Response:
        """Run one request within the limits, turning every failure into a problem details response."""
        settings = self._settings
        headers = {"retry-after": str(settings.retry_after_seconds)}
        if self._capacity.is_full:
            return problem(HTTPStatus.SERVICE_UNAVAILABLE, "overloaded", headers=headers | {NOT_STARTED: "1"})
        slot = self._capacity.take()
        try:
            body = await read_body(request, bytes_max=bytes_max, seconds_max=settings.body_seconds)
            claims = self._authenticate(request, body)
            async with asyncio.timeout(settings.handle_seconds):
                answer = await work(slot, claims, body)
        except Refusal as refusal:
            _log.info(LogEvent.REQUEST_REFUSED, problem=refusal.name, status=refusal.status)
            return problem(refusal.status, refusal.name, refusal.detail, headers=refusal.headers)
        except TimeoutError:
            return problem(HTTPStatus.GATEWAY_TIMEOUT, "too-slow")
        except Exception as error:  # noqa: BLE001 - the client must not get a stack trace
            reference = new_reference()
            if is_unavailable(error) or isinstance(error, SwitchUnderWay):
                _log.warning(LogEvent.REQUEST_FAILED, reference=reference, exc_info=error)
                return problem(HTTPStatus.SERVICE_UNAVAILABLE, "unavailable", reference=reference, headers=headers)
            _log.error(LogEvent.REQUEST_FAILED, reference=reference, exc_info=error)
            return problem(HTTPStatus.INTERNAL_SERVER_ERROR, "internal", reference=reference)
        finally:
            slot.close()
        return Response(answer, media_type=wire.MEDIA_TYPE)

    async def _deliver(
        self,
        headers: Mapping[str, str],
        arrived_at: float,
        send: Send | None,
        slot: Slot,
        claims: TokenClaims | None,
        body: bytes,
    ) -> bytes:
        settings = self._settings
        deadline = Deadline(settings.handle_seconds)
        try:
            request = wire.decode_request(
                body, body_bytes_max=settings.body_bytes_max, deliveries_max=settings.deliveries_max
            )
        except ContractError as error:
            limit = {DELIVERIES_MAX: str(settings.deliveries_max)} if error.rule == "deliveries_max" else None
            raise Refusal(HTTPStatus.BAD_REQUEST, "invalid-request", str(error), headers=limit) from None
        receiving = self._receiving(request.destination, request.consumer_name)
        bindings = token.delivery_bindings(
            destination=request.destination,
            consumer_name=request.consumer_name,
            delivery_count=len(request.deliveries),
            body=body,
        )
        _require(claims, request.consumer_name, token.DELIVER_SCOPE, token.DELIVER_PURPOSE, bindings)
        seconds = deadline.answer_seconds()
        if TIMEOUT in headers:
            seconds = min(seconds, _caller_seconds(headers[TIMEOUT], arrived_at))
        request = with_last_attempts(request, headers.get(LAST_ATTEMPTS, ""))
        capacity = positive_integer(headers.get(ERROR_TEXT_BYTES)) or 0

        def report(send: Send, progress: Progress) -> None:
            slot.observe(request, progress)
            for line in encode_progress(request, progress, text_bytes_max=capacity):
                send(line)

        on_progress = None if send is None else partial(report, send)
        is_limited = headers.get(TENANT_LIMIT) == "1"
        outcomes = await receiving.receive(
            replace(request, timeout_seconds=seconds, on_progress=on_progress, has_tenant_limit=is_limited)
        )
        return wire_responses.encode_response(request, outcomes, text_bytes_max=capacity)

    async def _read(self, _slot: Slot, claims: TokenClaims | None, body: bytes) -> bytes:
        try:
            parse(body, limits=DocumentLimits(bytes_max=RECEIPT_BODY_BYTES_MAX, depth_max=2))
            request = ReceiptReadRequest.decode(body)
        except ContractError as error:
            raise Refusal(HTTPStatus.BAD_REQUEST, "invalid-request", str(error)) from None
        receiving = self._receiving(request.destination, request.consumer_name)
        arguments = {name: str(value) for name, value in request.to_json().items()}
        _require(claims, request.consumer_name, token.RECEIPT_SCOPE, token.RECEIPT_PURPOSE, arguments)
        return (await receiving.read(request)).canonical()

    def _authenticate(self, request: Request, body: bytes) -> TokenClaims | None:
        """Verify the token against this body and return its claims; None if authentication is disabled."""
        if self._verifier is None:
            return None
        scheme, _, bearer = request.headers.get("authorization", "").partition(" ")
        try:
            if scheme.lower() != "bearer" or not bearer:
                raise InvalidToken("The workload token is missing")
            claims = self._verifier.verify(bearer.strip())
            if "requestSha256" in claims.bindings:
                claims.require_binding("requestSha256", sha256(body).hexdigest())
        except InvalidToken as error:
            raise Refusal(
                HTTPStatus.UNAUTHORIZED, "unauthenticated", str(error), headers={"www-authenticate": "Bearer"}
            ) from None
        return claims

    def _receiving(self, destination: str, consumer_name: str) -> Versions:
        receiving = self._receivings.get((destination, consumer_name))
        if receiving is None:
            raise Refusal(HTTPStatus.NOT_FOUND, "unknown-consumer")
        return receiving


def _caller_seconds(header: str, arrived_at: float) -> float:
    """What is left of the caller's timeout now that the body has been read."""
    milliseconds = positive_integer(header)
    if milliseconds is None:
        raise Refusal(
            HTTPStatus.BAD_REQUEST, "invalid-request", f"{TIMEOUT}: must be a positive integer of at most 12 digits"
        )
    return max(arrived_at + milliseconds / 1000 - time.monotonic(), ANSWER_SECONDS_MIN)


def _require(
    claims: TokenClaims | None, audience: str, scope: str, purpose: str, bindings: Mapping[str, str | int]
) -> None:
    """Raise 403 unless the token is for exactly this request."""
    if claims is None:
        return
    try:
        claims.require(audience=audience, scope=scope, purpose=purpose, bindings=bindings)
    except InvalidToken as error:
        raise Refusal(HTTPStatus.FORBIDDEN, "forbidden", str(error)) from None


def create_app(
    receivings: Iterable[Receiving],
    *,
    verifier: TokenVerifier | None,
    settings: RequestLimits | None = None,
    lifespan: Lifespan | None = None,
    has_metrics: bool = True,
) -> FastAPI:
    """Create the ASGI application that receives deliveries for these inboxes.

    Args:
        verifier: authenticates each request. An explicit None disables authentication; use it only if no untrusted
            client can reach the receiver.
        lifespan: opens the pools and inboxes in the serving process.

    Raises:
        InvalidSetting: there is no inbox, or two share a destination and consumer without being versions of one
            projection.
    """
    by_name = by_consumer(receivings)
    if not by_name:
        raise InvalidSetting("A receiver must have at least one inbox.")
    receiver = _Receiver(by_name, verifier, settings or RequestLimits())
    app = FastAPI(
        title="Seapost receiver",
        version=metrics.release(),
        description="Receives deliveries and acknowledges each applied event with a durable receipt.",
        lifespan=lifespan,
        docs_url=None,
        redoc_url=None,
    )
    app.add_exception_handler(HTTPException, _framework_problem)
    app.add_exception_handler(RequestValidationError, _validation_problem)
    app.add_exception_handler(Exception, _internal_problem)
    app.add_api_route("/livez", receiver.live, methods=["GET"], tags=["health"], summary="Liveness")
    app.add_api_route(
        "/readyz", receiver.ready, methods=["GET"], tags=["health"], summary="Readiness", response_model=None
    )
    if has_metrics:
        app.add_api_route(
            "/metrics", receiver.metrics, methods=["GET"], tags=["health"], summary="Metrics", response_model=None
        )
    app.add_api_route(wire.PATH, receiver.deliver, methods=["POST"], tags=["deliveries"], response_model=None)
    app.add_api_route(wire.RECEIPT_PATH, receiver.read, methods=["POST"], tags=["receipts"], response_model=None)
    describe(app)
    return app


async def _framework_problem(_request: Request, error: Exception) -> Response:
    status = error.status_code if isinstance(error, HTTPException) else HTTPStatus.INTERNAL_SERVER_ERROR
    headers = dict(error.headers) if isinstance(error, HTTPException) and error.headers else None
    return problem_of_status(status, headers)


async def _validation_problem(_request: Request, _error: Exception) -> Response:
    return problem(HTTPStatus.UNPROCESSABLE_ENTITY, "invalid-request")


async def _internal_problem(_request: Request, error: Exception) -> Response:
    reference = new_reference()
    _log.error(LogEvent.REQUEST_FAILED, reference=reference, exc_info=error)
    return problem(HTTPStatus.INTERNAL_SERVER_ERROR, "internal", reference=reference)
