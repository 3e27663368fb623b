"""The automatic consumer's state machine, without sockets, tasks or threads. Both consumers wrap it.

    received(delivery) → started → finished → ACK sent → ack_result: removed
                                 ↘ failed → NACK sent, if negotiated: removed; redelivered after its backoff

An event is *running* from its arrival until its handler ends, and occupies one slot of `capacity` (SDK-13). A
redelivery of a running event only replaces its proof (SDK-12). Any other event starts a handler, even if it was
received before: only the handler's durable inbox deduplicates (SDK-10). A proof is *unanswered* from the ACK until
its `ack_result`, and is resent on every new connection until then (SDK-11).

Not thread-safe: the synchronous consumer calls it under a lock.
"""

import logging
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from orbit.model.codes import ErrorCode
from orbit.model.limits import LEASE_SECONDS
from orbit.sdk import frames
from orbit.sdk.addresses import CLIENT_NAME
from orbit.sdk.dialing import is_terminal, pause_asked_by
from orbit.sdk.errors import DeliveryLeaseLost, HistoryExpired, OrbitSdkError, Unreachable
from orbit.sdk.frames import AckAnswer, ErrorFrame, HelloOk, PullDone
from orbit.sdk.outages import OutageLog
from orbit.sdk.pending import ack_outcome, refusal_of
from orbit.sdk.throttle import Throttle
from orbit.sdk.values import AckResult, ConsumerStats, Proof, ReceivedEvent
from orbit.sdk.waiting import STABLE_SECONDS, Backoff
from orbit.wire.nack import NACK_PROTOCOL

REPLY_TIMEOUT_SECONDS: Final = 20.0
"""How long a reply to an ACK, or to a pull after its `wait`, may take before the connection counts as lost (F60)."""
GRACE_SECONDS: Final = 25.0

ErrorReport = Callable[[ReceivedEvent | None, Exception], object]

_log: Final = logging.getLogger("orbit.sdk.consumer")


@dataclass(slots=True)
class _Slot:
    """One running event: the object passed to its handler, and the newest proof."""

    event: ReceivedEvent
    newest: ReceivedEvent
    started_at: float = field(default_factory=time.monotonic)
    is_logged: bool = False


class Consumption:
    """The state of one automatic consumer.

    Attributes:
        backoff: how long to wait before a reconnect.
        problem: the code of the fatal error on the current connection.
        draining: nothing new is pulled or started; running handlers finish and are acknowledged.
        deadline: the `time.monotonic()` at which draining ends regardless; None for no limit.
    """

    def __init__(
        self, subscription_id: str, *, capacity: int, wait: float, on_error: ErrorReport | None, backoff: Backoff
    ) -> None:
        self._subscription_id = subscription_id
        self._capacity = capacity
        self._wait = wait
        self._outages = OutageLog(_log)
        self._on_error = self.log_failure if on_error is None else on_error
        self._running: dict[str, _Slot] = {}
        self._unanswered: dict[str, Proof] = {}
        self._failed: list[Proof] = []
        self._throttle = Throttle()
        self._allows_nack = False
        self._has_worked = False
        self._numbers = 0
        self._pull: str | None = None
        self._connected_at: float | None = None
        self._last_activity_at = 0.0
        self._frame_at: float | None = None
        self._delivery_at: float | None = None
        self._last_pull_reason: str | None = None
        self._acked = 0
        self._redelivered = 0
        self._end: OrbitSdkError | None = None
        self.backoff = backoff
        self.problem: str | None = None
        self.draining = False
        self.deadline: float | None = None

    # The connection

    def hello(self, subprotocol: str | None = None) -> str:
        """The first frame of a new connection."""
        self._allows_nack = subprotocol == NACK_PROTOCOL
        self._has_worked = True
        self.problem = None
        self._pull = None
        self._last_activity_at = time.monotonic()
        return frames.hello(self._next_id(), self._subscription_id, self._capacity, CLIENT_NAME)

    def lost(self, error: OrbitSdkError) -> float:
        """Record a lost connection or failed attempt, and return the reconnect delay. Raises a terminal error."""
        lasted = 0.0 if self._connected_at is None else time.monotonic() - self._connected_at
        self._connected_at = None
        self._pull = None
        if self.finished_draining:
            return 0.0
        if is_terminal(error, has_worked=self._has_worked):
            raise error
        self.report(None, error)
        if lasted >= STABLE_SECONDS:
            self.backoff.reset()
        return pause_asked_by(error) + self.backoff.after_failure()

    def ended(self) -> None:
        """Record that `run` has ended, along with its connection."""
        self._connected_at = None

    @property
    def silent(self) -> Unreachable | None:
        """An error if the connection is open but an expected frame is overdue (F60); otherwise None."""
        is_pull_outstanding = self._pull is not None
        if not is_pull_outstanding and not self._unanswered and self._connected_at is not None:
            return None
        timeout = REPLY_TIMEOUT_SECONDS + (self._wait if is_pull_outstanding else 0.0)
        if time.monotonic() - self._last_activity_at < timeout:
            return None
        return Unreachable(f"no frame was received on the open connection for {timeout:g} s")

    # Frames

    def received(self, text: str | bytes) -> tuple[ReceivedEvent | None, list[str]]:
        """Process one frame. Return the event to start a handler for, and frames to send. Raises BadFrame."""
        frame = frames.read(text)
        self._frame_at = time.time()
        self._last_activity_at = time.monotonic()
        if isinstance(frame, ReceivedEvent):
            return self._delivered(frame), []
        if isinstance(frame, AckAnswer):
            self._answered(frame)
        elif isinstance(frame, PullDone):
            self._last_pull_reason = frame.reason
            self.log_slow_handlers()
            self._throttle.pulled(frame.delivered, frame.pending_count)
            if frame.request_id == self._pull:
                self._pull = None
        elif isinstance(frame, HelloOk):
            return None, self._confirmed()
        elif isinstance(frame, ErrorFrame):
            self._refused(frame)
        return None, []

    def requests(self) -> list[str]:
        """The NACKs that are due, then the next pull. A NACK is sent once: if it is lost, the lease expires."""
        if not self.is_connected:
            return []
        failed, self._failed = self._failed, []
        nacks = [frames.nack(self._next_id(), proof) for proof in failed if self._allows_nack]
        return nacks if (pull := self.pull()) is None else [*nacks, pull]

    def pull(self) -> str | None:
        """The next pull, if slots are free and no pull is outstanding; `max` is the number of free slots.

        While the throttle allows none, a ping every `wait` seconds keeps `last_frame_at` a sign of health.
        """
        free = self._capacity - len(self._running)
        if free < 1 or self._pull is not None or self.draining or self._connected_at is None:
            return None
        if not (most := self._throttle.allowed(free)):
            if time.monotonic() - self._last_activity_at < self._wait:
                return None
            self._last_activity_at = time.monotonic()
            return frames.ping(self._next_id())
        self._pull = self._next_id()
        self._last_activity_at = time.monotonic()
        return frames.pull(self._pull, most, 0.0 if self._throttle.is_sweeping else self._wait)

    def _confirmed(self) -> list[str]:
        """Once the subscription is confirmed, resend the ACKs that got no answer on an earlier connection."""
        self._connected_at = time.monotonic()
        self._outages.ended("subscription %s is connected again", self._subscription_id)
        again, self._unanswered = self._unanswered, {}
        return [self._ack(proof) for proof in again.values()]

    def _delivered(self, event: ReceivedEvent) -> ReceivedEvent | None:
        self._delivery_at = self._frame_at
        self._throttle.delivered(event.event_id)
        if event.attempts > 1:
            self._redelivered += 1
        slot = self._running.get(event.event_id)
        if slot is not None:
            slot.newest = event
            return None
        if self.draining:
            self._failed.append(event.proof)
            return None
        self._running[event.event_id] = _Slot(event, event)
        return event

    def _answered(self, answer: AckAnswer) -> None:
        if self._unanswered.pop(answer.request_id, None) is None:
            return
        outcome = ack_outcome(answer)
        if isinstance(outcome, AckResult):
            self._acked += 1
        elif isinstance(outcome, DeliveryLeaseLost):
            _log.info(
                "the lease of delivery %s was replaced before its ACK; waiting for redelivery", answer.delivery_id
            )
        else:
            self.report(None, outcome)

    def _refused(self, frame: ErrorFrame) -> None:
        if frame.fatal:
            self.problem = frame.code
            return
        refusal = refusal_of(frame)
        if frame.request_id == self._pull:
            self._pull = None
        if isinstance(refusal, HistoryExpired):
            self._end = refusal
            self.wind_down()
        elif frame.code != ErrorCode.PULL_IN_PROGRESS:
            self.report(None, refusal)

    # Handlers

    def finished(self, event: ReceivedEvent) -> str:
        """Record that the handler returned, and return the ACK with the newest proof (SDK-09, SDK-12)."""
        self._throttle = self._throttle.after_success()
        return self._ack(self._running.pop(event.event_id).newest.proof)

    def failed(self, event: ReceivedEvent) -> None:
        """The handler raised or was not started: no ACK, and a NACK with the newest proof."""
        if (slot := self._running.pop(event.event_id, None)) is not None:
            self._failed.append(slot.newest.proof)
            if not self.draining:
                self._throttle.failed()

    def log_slow_handlers(self) -> None:
        """Warn once of each handler that outlasts its lease: `capacity` hung handlers stop all consumption."""
        for slot in self._running.values():
            if not slot.is_logged and time.monotonic() - slot.started_at > LEASE_SECONDS:
                slot.is_logged = True
                _log.warning("the handler of %r is still running after %g s", slot.event, LEASE_SECONDS)

    def log_failure(self, event: ReceivedEvent | None, error: Exception) -> None:
        """The default `on_error`."""
        if event is None:
            self._outages.warning("the event connection failed: %s", error)
        else:
            _log.warning("the handler of %s failed: %s", repr(event), error, exc_info=error)

    def report(self, event: ReceivedEvent | None, error: Exception) -> None:
        """Call `on_error`, or log if there is none. Neither can stop the consumer."""
        try:
            self._on_error(event, error)
        except Exception:  # noqa: BLE001 - the user's code
            _log.exception("on_error failed")

    def _ack(self, proof: Proof) -> str:
        request_id = self._next_id()
        if not self._unanswered:
            self._last_activity_at = time.monotonic()
        self._unanswered[request_id] = proof
        return frames.ack(request_id, proof)

    def _next_id(self) -> str:
        self._numbers += 1
        return f"r{self._numbers}"

    # Shutdown

    def stop(self, grace: float) -> None:
        """Stop pulling and give handlers `grace` seconds. Takes no lock, so that a signal handler may call it."""
        self.deadline = time.monotonic() + grace
        self.draining = True

    def wind_down(self) -> None:
        """Stop after a terminal error, keeping any grace period that the application has set."""
        if self.deadline is None:
            self.stop(GRACE_SECONDS)

    @property
    def is_stopping(self) -> bool:
        """Queued events must not start. Those received before the history expired are still handled."""
        return self.draining and self._end is None

    @property
    def unconfirmed(self) -> int:
        """Events whose handler has not ended or whose ACK has no answer."""
        return len(self._running) + len(self._unanswered)

    @property
    def is_running(self) -> bool:
        """Whether any handler is running."""
        return bool(self._running)

    @property
    def is_connected(self) -> bool:
        """The server has confirmed the subscription; before that nothing but `hello` may be sent."""
        return self._connected_at is not None

    @property
    def overdue(self) -> bool:
        """Whether the grace period has expired."""
        return self.deadline is not None and time.monotonic() >= self.deadline

    @property
    def finished_draining(self) -> bool:
        """Whether no handler, ACK or NACK is outstanding, or the grace period has expired."""
        return self.draining and (self.overdue or not (self.unconfirmed or (self._failed and self.is_connected)))

    def raise_end(self) -> None:
        """Raise the error that stopped the consumer, if any (WSS-15)."""
        if self._end is not None:
            raise self._end

    @property
    def stats(self) -> ConsumerStats:
        """The statistics that SDK-18 lists."""
        return ConsumerStats(
            connected=self._connected_at is not None,
            last_frame_at=self._frame_at,
            last_delivery_at=self._delivery_at,
            last_pull_reason=self._last_pull_reason,
            running=len(self._running),
            acked=self._acked,
            redelivered=self._redelivered,
        )
