"""The dispatcher's side: publishes batches to the stream and waits for the consumer's signed results (BRK-01)."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Final, override

import orjson

from seapost.contracts.receipt_registry import DISPATCHER_RECEIPTS
from seapost.model.delivery import Claim
from seapost.model.errors import ContractError
from seapost.model.failure import INVALID_ANSWER, NO_ANSWER
from seapost.model.latest_receipt import LatestReceipt
from seapost.model.outcome import ErrorCode, Outcome, Retryable
from seapost.model.reference_labels import NO_RESULTS, SENT
from seapost.transport.base import BaseTransport
from seapost.transport.deadline import NOT_SENT, Deadline
from seapost.transport.headers import last_attempts
from seapost.transport.lookup import UNANSWERED, Presence, presence_in, read_request
from seapost.transport.nats.address import Address
from seapost.transport.nats.channel import Channel, Channels
from seapost.transport.nats.connection import API_SECONDS, HEADER_BYTES_MAX, RETRY_SECONDS, describe
from seapost.transport.nats.messages import BODY_BYTES_MAX, LAST_PREFIX, READ_PREFIX, Keys, MessageKind, NatsMessage
from seapost.transport.nats.streams import Stream
from seapost.transport.progress import OnProgress
from seapost.transport.progress_wire import decode_progress
from seapost.transport.protocol import DeliveryRequest, pack
from seapost.transport.tasks import cancel
from seapost.transport.wire import encode_request
from seapost.transport.wire_responses import decode_response

OFFER_SECONDS_MAX: Final = 15.0
ENVELOPE_BYTES_MAX: Final = 600_000
"""Envelopes per request. With escaping and metadata, this usually fits the default `max_payload` of 1 MiB."""


class NatsTransport(BaseTransport):
    """Delivers to the consumer processes of one destination. It connects on first use."""

    def __init__(self, address: Address, keys: Keys) -> None:
        self._channels = Channels(address, keys, "dispatchers")
        self._stream = Stream(self._channels.connection)
        self.lookup = self._has_receipt

    @override
    async def aclose(self) -> None:
        """Disconnect."""
        await self._channels.connection.aclose()

    @override
    async def deliver(
        self, claims: Sequence[Claim], *, timeout_seconds: float, on_progress: OnProgress | None = None
    ) -> Sequence[Outcome]:
        """Return one outcome per claim within `timeout_seconds`."""
        deadline = Deadline(timeout_seconds)
        sent = [index for index, claim in enumerate(claims) if claim.member.receipt_type not in DISPATCHER_RECEIPTS]
        unsent = NOT_SENT
        if len(sent) < len(claims):
            reason = 'the route expects no consumer receipt; publish_only=True needs nats_mode = "cloudevents"'
            unsent = self._channels.connection.misrouted(reason)
        outcomes: list[Outcome] = [unsent] * len(claims)
        parcels = list(pack([claims[index] for index in sent], envelope_bytes_max=ENVELOPE_BYTES_MAX))
        results = await asyncio.gather(
            *(self._send_request(parcel.request, deadline, on_progress) for parcel in parcels)
        )
        for parcel, answers in zip(parcels, results, strict=True):
            for position, answer in zip(parcel.positions, answers, strict=True):
                outcomes[sent[position]] = answer
        return outcomes

    async def _has_receipt(self, receipt: LatestReceipt, timeout_seconds: float) -> Presence:
        """Ask a consumer process whether it has this receipt."""
        body = READ_PREFIX + orjson.dumps(read_request(receipt))
        with self._channels.open() as channel:
            exchange = _Exchange(self._channels, self._stream, channel, body, Deadline(timeout_seconds))
            answer = await exchange.find_consumer() or await exchange.results()
        if isinstance(answer, bytes):
            return UNANSWERED if (found := presence_in(answer)) is None else found
        return answer

    async def _send_request(
        self, request: DeliveryRequest, deadline: Deadline, on_progress: OnProgress | None = None
    ) -> Sequence[Outcome]:
        on_report = on_progress and partial(_pass_on, request, on_progress)
        with self._channels.open(on_report, is_limited=request.has_tenant_limit) as channel:
            exchange = _Exchange(self._channels, self._stream, channel, encode_request(request), deadline)
            answer = await exchange.find_consumer() or await exchange.results(last_attempts(request))
        if isinstance(answer, bytes):
            try:
                return decode_response(answer, request, body_bytes_max=BODY_BYTES_MAX)
            except ContractError as error:
                reference = self._channels.connection.reference("invalid_results", error.rule)
                answer = Retryable(ErrorCode.ACK_INVALID, reference, answered=False, failure=INVALID_ANSWER)
        return [answer] * len(request.deliveries)


def _pass_on(request: DeliveryRequest, on_progress: OnProgress, line: bytes) -> None:
    with suppress(ContractError):  # the same as a lost report
        on_progress(decode_progress(line, request))


class _Exchange:
    """One request, from its publication to its results."""

    def __init__(self, channels: Channels, stream: Stream, channel: Channel, body: bytes, deadline: Deadline) -> None:
        self._channels, self._connection = channels, channels.connection
        self._stream, self._channel = stream, channel
        self._body, self._deadline = body, deadline
        self._is_inline = True
        self._is_stored = False
        self._error: Exception | None = None

    async def find_consumer(self) -> Retryable | None:
        """Publish and wait for an offer, leaving half of the time to the handlers. None means that one came."""
        publishing = asyncio.create_task(self._publish())
        try:
            await asyncio.wait([self._channel.peer], timeout=min(self._deadline.timeout_seconds / 2, OFFER_SECONDS_MAX))
        finally:
            await cancel([publishing])
        if self._channel.peer.done():
            return None
        if self._is_stored:
            reason = "no consumer took the request; check that `seapost consume` runs and that both sides' keys match"
            return self._connection.deferred("no_consumer", reason)
        self._stream.forget()
        return self._connection.unpublished(self._error)

    async def results(self, mask: str = "") -> bytes | Retryable:
        """Start the consumer and wait for the body of its answer. `mask` flags the last attempts."""
        connection, interruptions = self._connection, self._connection.interruptions
        task = asyncio.create_task(self._start(mask))
        try:
            done, _ = await asyncio.wait([task], timeout=self._deadline.at - asyncio.get_running_loop().time())
        finally:
            await cancel([task])
        if not task.cancelled() and (error := task.exception()) is not None:
            return connection.deferred(f"broker_unavailable{SENT}", describe(error), is_sent=True)
        answer = self._channel.answer.result() if self._channel.answer.done() else task.result() if done else None
        if answer is not None and answer.kind is MessageKind.RESULTS:
            return answer.body
        if answer is not None and answer.kind is MessageKind.WITHDRAWN:
            return connection.deferred(
                "results_lost", "the consumer shut down, or the broker lost a message", is_sent=True
            )
        if answer is None and (connection.interruptions != interruptions or not connection.is_open):
            return connection.deferred(f"broker_unavailable{SENT}", "the connection was interrupted", is_sent=True)
        reference = connection.reference(NO_RESULTS, "the consumer started the batch but returned no results")
        code = ErrorCode.DEPENDENCY_UNAVAILABLE if done else ErrorCode.TIMEOUT
        return Retryable(code, reference, answered=False, failure=NO_ANSWER)

    async def _publish(self) -> None:
        """Publish until acknowledged, and again after each reconnect. Only one copy is ever started."""
        subject = self._connection.address.subject("requests")
        while not self._channel.peer.done():
            self._is_stored = False
            try:
                self._is_inline &= len(self._body) + HEADER_BYTES_MAX <= await self._stream.prepare()
                message = NatsMessage(
                    MessageKind.REQUEST, subject, self._channel.subject, self._body if self._is_inline else b""
                )
                interruptions = self._connection.interruptions
                await self._stream.publish(subject, message.body, self._channels.keys.sign(message), API_SECONDS)
                self._is_stored = True
                while self._connection.interruptions == interruptions and not self._channel.peer.done():
                    await asyncio.wait([self._channel.peer], timeout=RETRY_SECONDS)
            except Exception as error:  # noqa: BLE001 - reported as the outcome if no later attempt succeeds
                self._error = error
                await asyncio.sleep(RETRY_SECONDS)

    async def _start(self, mask: str) -> NatsMessage | None:
        timeout_ms = round(self._deadline.answer_seconds() * 1000)
        body = b"" if self._is_inline else self._body
        if mask:
            body = LAST_PREFIX + mask.encode() + b"\n" + body
        await self._channels.send(self._channel, MessageKind.START, body, timeout_ms)
        return await self._channels.receive(self._channel)
