"""The transport of a stream destination: publishes each event once, and lists it in a manifest (STR-01, STR-04)."""

import asyncio
import json
import time
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Final, NamedTuple, override
from uuid import UUID

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from seapost.contracts.receipt_registry import PUBLISH_RECEIPT
from seapost.dispatcher.session import Pool
from seapost.model.delivery import Claim
from seapost.model.failure import Blame, Failure
from seapost.model.outcome import ErrorCode, Outcome, Retryable
from seapost.model.reference_labels import SENT
from seapost.store import streams as store
from seapost.store.streams import Purpose
from seapost.streams.messages import Entry, MessageWriter
from seapost.streams.session import Runner
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger, new_reference
from seapost.transport.base import BaseTransport
from seapost.transport.brokers.interface import Broker, BrokerUnavailable, Confirmed, Message, Unconfirmed
from seapost.transport.deadline import NOT_SENT, RUN_SECONDS_MAX
from seapost.transport.progress import OnProgress
from seapost.transport.publish_receipt import published

MANIFEST_EVENTS_MAX: Final = 200
SEND_SECONDS: Final = 4.0
"""Less than the lease of a manifest."""
POLL_SECONDS: Final = 1.0

_MISROUTED: Final = "the event was appended for a route without publish_only=True"
_LOG: Final = get_logger("seapost.streams")


class PublisherOptions(NamedTuple):
    """The fields of a `[destinations.NAME]` section that no broker needs."""

    destination: str
    stream: str
    producer: str | None
    heartbeat_seconds: float


class Publisher(BaseTransport):
    """Completes a delivery once the broker has confirmed its event and the database has recorded a manifest with it.

    A background task sends the manifests and heartbeats. Create it in a running event loop. It closes the broker.
    """

    reports = False

    def __init__(self, pool: Pool, broker: Broker, key: Ed25519PrivateKey, options: PublisherOptions) -> None:
        self._broker = broker
        self._destination, self._stream, self._producer, self._heartbeat_seconds = options
        self._writer = MessageWriter(options.stream, key)
        self._runner = Runner(pool, options.stream)
        self._recorded = asyncio.Event()
        self._is_open = self._is_closing = False
        self._task = asyncio.create_task(self._send_manifests(), name=f"seapost-manifests-{options.destination}")

    @override
    async def aclose(self) -> None:
        """Send the last manifests if that is quick, and disconnect. Another dispatcher sends any that are left."""
        self._is_closing = True
        self._recorded.set()
        try:
            await self._runner.stop(self._task)
        finally:
            await self._broker.close()

    @override
    def keeps_order(self, claim: Claim) -> bool:
        """A run shares the database calls; each of its messages still waits for the confirmation of the one before."""
        return claim.member.receipt_type == PUBLISH_RECEIPT.name

    @override
    async def deliver(
        self, claims: Sequence[Claim], *, timeout_seconds: float, on_progress: OnProgress | None = None
    ) -> Sequence[Outcome]:
        """Return one outcome per claim. An outage backs off without counting towards `max_attempts`."""
        routed = [claim for claim in claims if claim.member.receipt_type == PUBLISH_RECEIPT.name]
        results = await self._publish(routed, timeout_seconds)
        failures = {one: self._failure(one) for one in set(results) if isinstance(one, Unconfirmed)}
        outcomes: dict[object, Outcome] = {
            claim.fence: failures[result]
            if isinstance(result, Unconfirmed)
            else NOT_SENT
            if result is None
            else published(claim, f"stream-{result.position}-{claim.fence.attempt_id}")
            for claim, result in zip(routed, results, strict=True)
        }
        if len(routed) < len(claims):
            reference = self._reference("route_mismatch", _MISROUTED)
            misrouted = Retryable(ErrorCode.ACK_INVALID, reference, failure=Failure(Blame.CONSUMER))
            return [outcomes.get(claim.fence, misrouted) for claim in claims]
        return list(outcomes.values())

    async def _publish(self, claims: Sequence[Claim], seconds_max: float) -> Sequence[Confirmed | Unconfirmed | None]:
        """An event that came from the stream is already there, so it counts as confirmed. None means not sent."""
        event_ids, deadline = [claim.fence.event_id for claim in claims], time.monotonic() + seconds_max * 0.75
        try:
            async with self._runner.session(seconds_max * 0.25) as connection:
                await self._open(connection)
                purposes = await store.purposes(connection, self._destination, self._stream, event_ids)
        except Exception as error:  # noqa: BLE001 - becomes the outcome
            return [Unconfirmed("unavailable", f"the database was not read: {type(error).__name__}")] * len(claims)
        written = {
            at: self._writer.event(claim, purpose.subscriber)
            for at, (claim, purpose) in enumerate(zip(claims, purposes, strict=True))
            if not purpose.is_echo
        }
        runs: defaultdict[UUID, list[tuple[int, Message]]] = defaultdict(list)
        for at, (message, _) in written.items():
            runs[claims[at].run or event_ids[at]].append((at, message))
        results = await self._send(list(runs.values()), max(deadline - time.monotonic(), seconds_max * 0.25))
        entries: defaultdict[Purpose, list[Entry]] = defaultdict(list)
        for at, result in results.items():
            if isinstance(result, Confirmed):
                entries[purposes[at]].append(written[at][1])
        try:
            await self._record(entries, seconds_max * 0.25)
        except Exception as error:  # noqa: BLE001 - becomes the outcome; a repeated publication is harmless
            failure = Unconfirmed("unavailable", f"the manifest was not recorded: {type(error).__name__}", is_sent=True)
            return [failure] * len(claims)
        return [results.get(at) if at in written else Confirmed("origin") for at in range(len(claims))]

    async def _send(self, runs: list[list[tuple[int, Message]]], seconds: float) -> dict[int, Confirmed | Unconfirmed]:
        """Publish the first message of every run, then the second, and so on. A failure or a slow broker ends that."""
        results: dict[int, Confirmed | Unconfirmed] = {}
        started_at, spent = time.monotonic(), 0.0
        for position in range(max(map(len, runs), default=0)):
            due = dict(run[position] for run in runs if position < len(run))
            answers = await self._broker.publish(list(due.values()), timeout_seconds=seconds - spent)
            results.update(zip(due, answers, strict=True))
            spent = time.monotonic() - started_at
            if spent >= min(RUN_SECONDS_MAX, seconds / 4) or any(isinstance(one, Unconfirmed) for one in answers):
                break
        return results

    async def _open(self, connection: store.Connection) -> None:
        if not self._is_open:
            await store.open_chain(connection, self._destination, self._stream, self._producer)
            self._is_open = True

    async def _record(self, entries: Mapping[Purpose, Sequence[Entry]], seconds_max: float) -> None:
        if not entries:
            return
        async with self._runner.session(seconds_max) as connection:
            for purpose, own in entries.items():
                parts = [own[at : at + MANIFEST_EVENTS_MAX] for at in range(0, len(own), MANIFEST_EVENTS_MAX)]
                manifests = [json.dumps(part, separators=(",", ":")) for part in parts]
                await store.record(connection, self._destination, manifests, purpose)
        self._recorded.set()

    def _failure(self, result: Unconfirmed) -> Retryable:
        label = f"broker_denied-{result.right}" if result.right else f"broker_{result.kind}{SENT * result.is_sent}"
        reference = self._reference(label, result.reason)
        if result.kind == "too_large":
            return Retryable(ErrorCode.EVENT_TOO_LARGE, reference, failure=Failure(Blame.EVENT, result.is_sent))
        return Retryable(ErrorCode.DEFERRED, reference, reached=False, failure=Failure(Blame.NETWORK, result.is_sent))

    def _reference(self, label: str, reason: str) -> str:
        reference = new_reference(label)
        _LOG.warning(LogEvent.TRANSPORT_FAILED, destination=self._destination, reason=reason, reference=reference)
        return reference

    async def _send_manifests(self) -> None:
        sent: list[datetime] = []
        while True:
            self._recorded.clear()
            is_last = self._is_closing
            try:
                async with self._runner.session() as connection:
                    await self._open(connection)
                    due = await store.outgoing(connection, self._destination, sent, self._heartbeat_seconds)
                sent = []
                if due:
                    messages = [self._writer.manifest(body) for _, body in due]
                    results = await self._broker.publish(messages, timeout_seconds=SEND_SECONDS)
                    sent = [at for (at, _), one in zip(due, results, strict=True) if at and isinstance(one, Confirmed)]
                    if failure := next((one for one in results if isinstance(one, Unconfirmed)), None):
                        raise BrokerUnavailable(failure.reason)
                self._runner.succeeded()
            except Exception as error:  # noqa: BLE001 - the manifests stay queued
                if is_last:
                    return
                await self._runner.failed(error)
            if not sent:
                if is_last:
                    return
                with suppress(TimeoutError):
                    async with asyncio.timeout(min(POLL_SECONDS, self._heartbeat_seconds)):
                        await self._recorded.wait()
