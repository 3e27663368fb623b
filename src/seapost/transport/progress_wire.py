"""The wire form of progress reports (DLV-21).

A report is one line: the positions of the started and finished deliveries, a tab, and an ordinary response for the
finished ones. Over HTTP, the reports and then the whole response are the lines of one streamed body.
"""

from collections.abc import Awaitable, Callable, Iterator
from dataclasses import replace
from typing import Final

import orjson

from seapost.model.errors import ContractError
from seapost.transport.progress import OnProgress, Progress
from seapost.transport.protocol import DeliveryRequest
from seapost.transport.wire_responses import decode_response, encode_response

MEDIA_TYPE: Final = "application/vnd.seapost.progress"
FINISHED_MAX: Final = 100
"""Results per line, so that a line usually fits into one message of a broker."""


def encode_progress(request: DeliveryRequest, progress: Progress, *, text_bytes_max: int = 0) -> Iterator[bytes]:
    """The lines of a report, without line ends."""
    deliveries = request.deliveries
    positions = {delivery.event_id: position for position, delivery in enumerate(deliveries)}
    started = [positions[event_id] for event_id in progress.started]
    finished = [positions[event_id] for event_id in progress.finished]
    for offset in range(0, len(finished) or 1, FINISHED_MAX):
        part = finished[offset : offset + FINISHED_MAX]
        share = replace(request, deliveries=tuple(deliveries[position] for position in part))
        outcomes = [progress.finished[delivery.event_id] for delivery in share.deliveries]
        head = orjson.dumps({"started": [] if offset else started, "finished": part})
        response = encode_response(share, outcomes, text_bytes_max=text_bytes_max) if part else b""
        yield head + b"\t" + response


def decode_progress(line: bytes, request: DeliveryRequest) -> Progress:
    """Read one line; raises `ContractError` unless it is a report about `request`."""
    head, _, response = line.partition(b"\t")
    try:
        positions: dict[str, list[int]] = orjson.loads(head)
        started = [request.deliveries[position].event_id for position in positions["started"]]
        share = replace(request, deliveries=tuple(request.deliveries[position] for position in positions["finished"]))
    except LookupError, TypeError, ValueError:
        raise ContractError("A progress report must list positions of the request", rule="progress") from None
    outcomes = decode_response(response, share, body_bytes_max=len(line)) if share.deliveries else []
    return Progress({one.event_id: outcome for one, outcome in zip(share.deliveries, outcomes, strict=True)}, started)


async def read_stream(
    next_part: Callable[[], Awaitable[bytes]], request: DeliveryRequest, on_progress: OnProgress, bytes_max: int
) -> bytes | None:
    """Pass on the reports of a streamed body and return its last line; None if the body exceeds `bytes_max`."""
    line = bytearray()
    while part := await next_part():
        bytes_max -= len(part)
        if bytes_max < 0:
            return None
        *ends, rest = part.split(b"\n")
        for end in ends:
            on_progress(decode_progress(bytes(line + end), request))
            line.clear()
        line += rest
    return bytes(line)
