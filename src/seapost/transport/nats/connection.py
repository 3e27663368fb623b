"""A connection to NATS that is opened in the background and reopened for as long as it is needed."""

import asyncio
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Any, Final

from nats import errors
from nats.aio.client import Client
from nats.js import JetStreamContext
from nats.js.errors import APIError, NoStreamResponseError

from seapost.model.failure import Blame, Failure
from seapost.model.outcome import ErrorCode, Retryable
from seapost.model.reference_labels import SENT
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger, new_reference
from seapost.transport.brokers.interface import BrokerUnavailable
from seapost.transport.causes import network_cause
from seapost.transport.nats.account import account_max_payload
from seapost.transport.nats.address import Address
from seapost.transport.tasks import cancel

_log = get_logger("seapost.transport.nats")

RETRY_SECONDS: Final = 0.5
API_SECONDS: Final = 2.0
OPEN_SECONDS: Final = 5.0
PING_SECONDS: Final = 5
STUCK_SECONDS: Final = 10.0
"""Longer than one attempt to reconnect takes."""
REPORT_SECONDS: Final = 10.0
HEADER_BYTES_MAX: Final = 2_048
"""Reserved in each message: headers count towards `max_payload`, and the server drops a client that exceeds it."""

STORE_FAILED: Final = 10077

_REFUSED: Final = "permissions violation"
_PHRASES: Final = (
    "authorization violation",
    "authentication expired",
    _REFUSED,
    "maximum connections",
    "maximum payload violation",
)


class Connection:
    """One destination's client. `on_open` runs for each new client, to subscribe.

    Attributes:
        interruptions: how often the server was lost or did not answer.
        refusals: how often the server reported a missing permission.
        problem: the latest failure, safe to show.
        is_limit_stale: set it to have the account's `max_payload` read again soon.
    """

    def __init__(self, address: Address, on_open: Callable[[Client], Awaitable[None]] | None = None) -> None:
        self.address = address
        self.client = Client()
        self.interruptions = self.refusals = 0
        self.problem = "not connected"
        self.is_limit_stale = False
        self._account_limit: int | None = None
        self._on_open = on_open
        self._is_subscribed = False
        self._task: asyncio.Task[None] | None = None
        self._reported: dict[str, float] = {}
        self._idle_seconds = 0.0

    @property
    def is_open(self) -> bool:
        """Whether messages can be sent now."""
        return self._is_subscribed and self.client.is_connected

    @property
    def jetstream(self) -> JetStreamContext:
        """The JetStream API of the current client."""
        return JetStreamContext(self.client, domain=self.address.settings.nats_domain, timeout=API_SECONDS)

    @property
    def max_payload(self) -> int:
        """The server's limit for one message with its headers, or the account's if that is lower."""
        return min(self.client.max_payload, self._account_limit or self.client.max_payload)

    @property
    def body_bytes_max(self) -> int:
        """The largest body of one signed message."""
        return max(self.max_payload - HEADER_BYTES_MAX, 256)

    async def opened(self) -> None:
        """Wait for the connection, without a time limit."""
        self._task = self._task or asyncio.create_task(self._keep_open())
        while not self.is_open:  # noqa: ASYNC110 - the client does not report every change of state
            await asyncio.sleep(0.02)

    @asynccontextmanager
    async def calling(self) -> AsyncGenerator[None]:
        """Wait briefly for the connection, and turn the client's errors into `BrokerUnavailable`."""
        try:
            async with asyncio.timeout(OPEN_SECONDS):
                await self.opened()
            with _keeping_cancellation():
                yield
        except (errors.Error, OSError) as error:
            raise BrokerUnavailable(self.explain(error)) from None

    def explain(self, error: Exception | None) -> str:
        """Why a request failed. The server does not answer one that it refuses, but reports that separately."""
        if not self.is_open:
            return self.problem
        is_refused = time.monotonic() - self._reported.get(_REFUSED, -REPORT_SECONDS) < REPORT_SECONDS + API_SECONDS
        return _REFUSED if is_refused and isinstance(error, TimeoutError) else describe(error or TimeoutError())

    async def aclose(self) -> None:
        """Send what is buffered and disconnect."""
        await cancel([self._task] if self._task else [])
        if self.is_open:
            with suppress(Exception):
                await self.client.flush(1)
        await self._close_client()

    def report(self, reason: str, event: LogEvent = LogEvent.TRANSPORT_FAILED) -> None:
        """Log a failure, unless the same one was logged recently."""
        self.problem, now = reason, time.monotonic()
        self._reported = {text: at for text, at in self._reported.items() if now - at < REPORT_SECONDS}
        if reason not in self._reported:
            self._reported[reason] = now
            _log.warning(event, destination=self.address.destination, reason=reason)

    def reference(self, label: str, reason: str) -> str:
        """Log why a request failed, and return the reference that its attempts store."""
        reference = f"{label}-{new_reference()}"
        _log.warning(
            LogEvent.TRANSPORT_FAILED, destination=self.address.destination, reason=reason, reference=reference
        )
        return reference

    def deferred(self, label: str, reason: str, *, is_sent: bool = False) -> Retryable:
        """The outcome of an outage, which backs off but does not count towards `max_attempts` (BRK-04)."""
        failure = Failure(Blame.NETWORK, may_have_applied=is_sent)
        return Retryable(ErrorCode.DEFERRED, self.reference(label, reason), reached=False, failure=failure)

    def misrouted(self, reason: str) -> Retryable:
        """The outcome of a delivery whose route is of another kind. It is not sent."""
        reference = self.reference("route_mismatch", reason)
        return Retryable(ErrorCode.ACK_INVALID, reference, failure=Failure(Blame.CONSUMER))

    def unpublished(self, error: Exception | None, *, is_sent: bool = False) -> Retryable:
        """The outcome of a message that the stream did not acknowledge."""
        is_full = isinstance(error, APIError) and error.err_code == STORE_FAILED
        label = "stream_full" if is_full else "broker_unavailable"
        is_sent = is_sent and not is_refusal(error)
        return self.deferred(label + SENT * is_sent, self.explain(error), is_sent=is_sent)

    async def _keep_open(self) -> None:
        """The client reconnects by itself, except after an error from the server."""
        while True:
            options: dict[str, Any] = {
                "name": f"seapost {self.address.destination}",
                "inbox_prefix": self.address.inbox_prefix,
                "error_cb": self._failed,
                "disconnected_cb": self._interrupted,
                "max_reconnect_attempts": -1,
                "reconnect_time_wait": RETRY_SECONDS,
                "ping_interval": PING_SECONDS,
                "flush_timeout": PING_SECONDS,
            }
            self.client = Client()
            try:
                await self.client.connect(**options, **self.address.options)
                await self._read_limit()
                if self._on_open is not None:
                    await self._on_open(self.client)
                self._is_subscribed = True
                await self._watch()
                await self._failed(self.client.last_error or errors.ConnectionClosedError())
            except Exception as error:  # noqa: BLE001 - no failure may end the attempts to connect
                await self._failed(error)
            await self._close_client()
            await asyncio.sleep(RETRY_SECONDS)

    async def _watch(self) -> None:
        """Return when the client is closed, or stuck: it reconnects only after its old socket has sent everything."""
        while not self.client.is_closed:
            if self.client.is_connected:
                self._idle_seconds = 0.0
                if self.is_limit_stale:
                    await self._read_limit()
            elif self._idle_seconds > STUCK_SECONDS:
                self.interruptions += 1
                return
            await asyncio.sleep(RETRY_SECONDS)
            self._idle_seconds += RETRY_SECONDS  # not the clock, which also runs while a handler blocks the loop

    async def _read_limit(self) -> None:
        """If this fails, the last limit stays. The server closes a client that exceeds it, which leads back here."""
        self.is_limit_stale = False
        with suppress(OSError, ValueError):
            async with asyncio.timeout(OPEN_SECONDS):
                self._account_limit = await account_max_payload(self.address.options)

    async def _close_client(self) -> None:
        self._is_subscribed = False
        with suppress(TimeoutError):  # `gather` also absorbs the CancelledError that closing a stuck client raises
            async with asyncio.timeout(API_SECONDS):
                await asyncio.gather(self.client.close(), return_exceptions=True)

    async def _failed(self, error: Exception) -> None:
        self._idle_seconds = 0.0
        self.refusals += describe(error) == _REFUSED
        self.report(describe(error))

    async def _interrupted(self) -> None:
        self.interruptions += 1
        self.is_limit_stale = True


def describe(error: BaseException) -> str:
    """Explain a failure without the client's message, which can quote credentials or a payload."""
    match error:
        case APIError(description=str(description)):
            return f"JetStream error {error.err_code or error.code}: {description[:200]}"
        case APIError() | NoStreamResponseError():
            return "JetStream is not enabled, or the stream is unavailable"
        case errors.SecureConnWantedError():
            return "the server does not offer TLS"
        case TimeoutError():
            return "the server did not answer in time"
        case _:
            phrase = next((phrase for phrase in _PHRASES if phrase in str(error).lower()), None)
            return phrase or network_cause(error) or type(error).__name__


def is_refusal(error: Exception | None) -> bool:
    """Whether the server has answered that it did not store a message."""
    return isinstance(error, APIError | NoStreamResponseError)


@contextmanager
def _keeping_cancellation() -> Generator[None]:
    """Raise `CancelledError` after a block that ended normally although its task was cancelled.

    The NATS client swallows a cancellation during a flush.
    """
    task = asyncio.current_task()
    requested = task.cancelling() if task else 0
    yield
    if task and task.cancelling() > requested:
        raise asyncio.CancelledError
