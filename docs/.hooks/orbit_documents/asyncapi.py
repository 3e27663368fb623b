"""Generates the AsyncAPI 3 document of the event connection from the server's frames, limits and codes.

`asyncapi_document` is published as `docs/schemas/orbit.events.v1.asyncapi.json` (GEN-10), and `reference_page` is its
human-readable form. Tests compare both with the committed files and a running server.
"""

import json
import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Final

from pydantic import BaseModel

from orbit.model import limits
from orbit.model.codes import CODES, ErrorCode
from orbit.wire.frames import CLIENT_FRAMES, PATH, PROTOCOL, SERVER_FRAMES
from orbit.wire.nack import NACK_PROTOCOL, Nack, NackResult
from orbit_documents.schema import FROM_CLIENT, FROM_SERVER, frame_name, frame_schema

HANDSHAKE_CODES: Final = (
    ErrorCode.SUBPROTOCOL_REQUIRED,
    ErrorCode.UPGRADE_REQUIRED,
    ErrorCode.UNAUTHENTICATED,
    ErrorCode.ACTION_NOT_ALLOWED,
    ErrorCode.NAMESPACE_DISABLED,
    ErrorCode.APPLICATION_DISABLED,
    ErrorCode.SERVICE_BUSY,
    ErrorCode.SERVICE_NOT_READY,
    ErrorCode.SERVER_SHUTTING_DOWN,
    ErrorCode.INTERNAL,
)
"""The errors with which a handshake can be rejected (WSS-03)."""

NOT_FATAL: Final = (ErrorCode.PULL_IN_PROGRESS, ErrorCode.EVENT_HISTORY_EXPIRED)
"""Codes of an `error` that does not close the connection."""


@dataclass(frozen=True, slots=True)
class CloseCode:
    """A close code of section 16: what it means and what a client does then."""

    code: int
    meaning: str
    reaction: str


STOP: Final = "stop"
DEFECT: Final = "stop; fix the client"
RECONNECT: Final = "reconnect with backoff"

CLOSE_CODES: Final = (
    CloseCode(1000, "normal close by the client", "none"),
    CloseCode(1001, "the server is shutting down", RECONNECT),
    CloseCode(1003, "binary frame", DEFECT),
    CloseCode(1009, "frame too large", DEFECT),
    CloseCode(1011, "internal error", RECONNECT),
    CloseCode(4400, "invalid frame, first frame not `hello`, or repeated `hello`", DEFECT),
    CloseCode(4401, "token unknown, or revoked or expired while connected", STOP),
    CloseCode(4403, "action or queue not allowed; namespace, application or subscription disabled", STOP),
    CloseCode(4404, "no such subscription, or owned by another credential", STOP),
    CloseCode(4408, "`hello` or pong timed out", RECONNECT),
    CloseCode(4503, "the service is busy or not ready", RECONNECT),
)

LIMITS: Final = (
    ("clientFrameBytesMax", "bytes per client frame", limits.CLIENT_FRAME_BYTES_MAX),
    ("serverFrameBytesMax", "bytes per server frame; use this as your receive limit", limits.SERVER_FRAME_BYTES_MAX),
    ("connectionsMax", "connections per server process", limits.EVENT_CONNECTIONS_MAX),
    ("capacityMax", "deliveries leased to one connection", limits.CAPACITY_MAX),
    ("pullMax", "deliveries per pull", limits.PULL_MAX),
    ("pullWaitMsMax", "milliseconds that a pull waits", limits.PULL_WAIT_MS_MAX),
    ("openPullsMax", "open pulls per connection", 1),
    ("leaseSeconds", "seconds per lease", limits.LEASE_SECONDS),
    ("acksPerTransactionMax", "ACKs per batch", limits.ACKS_PER_TRANSACTION_MAX),
    ("helloSeconds", "seconds allowed for `hello`", limits.HELLO_SECONDS),
    ("pingIntervalSeconds", "seconds between server WebSocket pings", limits.PING_INTERVAL_SECONDS),
    ("pongSeconds", "seconds allowed for a pong", limits.PONG_SECONDS),
    (
        "rightsSeconds",
        "seconds until an idle connection closes after losing authorization",
        limits.RIGHTS_CHECK_SECONDS,
    ),
    ("writeSeconds", "seconds allowed for a client to read a frame", limits.WRITE_SECONDS),
    ("shutdownSeconds", "seconds until shutdown forces a connection to close", limits.SHUTDOWN_SECONDS),
)


def asyncapi_document() -> dict[str, Any]:
    """The AsyncAPI document, version 3.0.0."""
    schema = frame_schema()
    return {
        "asyncapi": "3.0.0",
        "id": f"urn:orbit:asyncapi:{PROTOCOL}",
        "info": {
            "title": PROTOCOL,
            "version": "1.0.0",
            "description": (
                "Durable result subscriptions: pull leased deliveries and acknowledge them with the lease epoch and "
                "secret."
            ),
        },
        "defaultContentType": "application/json",
        "servers": {
            "orbit": {
                "host": "localhost:8080",
                "protocol": "wss",
                "description": "TLS; plain `ws` only on loopback, for development.",
                "security": [{"$ref": "#/components/securitySchemes/bearer"}],
            }
        },
        "channels": {"events": _channel()},
        "operations": {
            "fromClient": _operation("receive", FROM_CLIENT, "Frames that a client sends."),
            "fromServer": _operation("send", FROM_SERVER, "Frames that the server sends."),
        },
        "components": {
            "securitySchemes": {
                "bearer": {
                    "type": "http",
                    "scheme": "bearer",
                    "description": (
                        "Send the token in the handshake's Authorization header. A token in the query string is not "
                        "accepted."
                    ),
                }
            },
            "messages": {frame_name(frame): _message(frame) for frame in (*FROM_CLIENT, *FROM_SERVER)},
            "schemas": _placed(schema["$defs"]),
        },
    }


def asyncapi_text() -> str:
    """The committed text of the document."""
    return json.dumps(asyncapi_document(), indent=2, ensure_ascii=False) + "\n"


def _channel() -> dict[str, Any]:
    frames = (*FROM_CLIENT, *FROM_SERVER)
    return {
        "address": PATH,
        "description": "One JSON object per text frame; no compression.",
        "messages": {frame_name(frame): {"$ref": f"#/components/messages/{frame_name(frame)}"} for frame in frames},
        "bindings": {
            "ws": {
                "method": "GET",
                "headers": {
                    "type": "object",
                    "required": ["Authorization", "Sec-WebSocket-Protocol"],
                    "properties": {
                        "Authorization": {"type": "string", "pattern": "^[Bb]earer orbit_[A-Za-z0-9_-]{43}$"},
                        "Sec-WebSocket-Protocol": {"enum": [PROTOCOL, f"{PROTOCOL}, {NACK_PROTOCOL}"]},
                    },
                },
                "bindingVersion": "0.1.0",
            }
        },
        "x-limits": {name: value for name, _, value in LIMITS},
        "x-handshake-refusals": [{"status": CODES[code].status, "code": str(code)} for code in HANDSHAKE_CODES],
        "x-close-codes": [
            {"code": close.code, "meaning": close.meaning, "reaction": close.reaction} for close in CLOSE_CODES
        ],
        "x-error-codes": [
            {"code": str(code), "fatal": close is not None, "closeCode": close} for code, close in error_codes()
        ],
    }


def error_codes() -> Iterable[tuple[ErrorCode, int | None]]:
    """Codes of `error` frames with the close code that follows; None when the connection stays."""
    for code, facts in CODES.items():
        if code in NOT_FATAL:
            yield code, None
        elif facts.close is not None and code is not ErrorCode.REQUEST_TOO_LARGE:  # closes without an `error`
            yield code, facts.close


def _operation(action: str, frames: Iterable[type[BaseModel]], summary: str) -> dict[str, Any]:
    return {
        "action": action,
        "channel": {"$ref": "#/channels/events"},
        "summary": summary,
        "messages": [{"$ref": f"#/channels/events/messages/{frame_name(frame)}"} for frame in frames],
    }


def _message(frame: type[BaseModel]) -> dict[str, Any]:
    name = frame_name(frame)
    return {
        "name": name,
        "summary": _summary(frame),
        "contentType": "application/json",
        "payload": {
            "schemaFormat": "application/schema+json;version=draft-2020-12",
            "schema": {"$ref": f"#/components/schemas/{name}"},
        },
    }


def _summary(frame: type[BaseModel]) -> str:
    """Return a model's docstring without requirement IDs."""
    return re.sub(r" \([A-Z]{3}-[^)]*\)", "", (frame.__doc__ or "").strip())


def _placed(definitions: Any) -> Any:  # noqa: ANN401 - JSON has no narrower type
    """Rewrite the references in the definitions to point to `components/schemas`."""
    return json.loads(json.dumps(definitions).replace('"#/$defs/', '"#/components/schemas/'))


@dataclass(frozen=True, slots=True)
class _Table:
    head: tuple[str, ...]
    rows: tuple[tuple[str, ...], ...]

    def text(self) -> str:
        lines = [self.head, ("---",) * len(self.head), *self.rows]
        return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def reference_page() -> str:
    """The page `docs/orbit/websocket.md`."""
    frames = [(frame, "client") for frame in CLIENT_FRAMES] + [(frame, "server") for frame in SERVER_FRAMES]
    refusals = _Table(("Status", "Code"), tuple((str(CODES[code].status), f"`{code}`") for code in HANDSHAKE_CODES))
    bounds = _Table(("Limit", "Value"), tuple((text, f"{int(value):,}") for _, text, value in LIMITS))
    errors = _Table(
        ("Code", "Means", "Then"),
        tuple(
            (f"`{code}`", CODES[code].title, "stays open" if close is None else f"close {close}")
            for code, close in error_codes()
        ),
    )
    closes = _Table(
        ("Close code", "Meaning", "Client action"),
        tuple((str(close.code), close.meaning, close.reaction) for close in CLOSE_CODES),
    )
    return _PAGE.format(
        path=PATH,
        protocol=PROTOCOL,
        messages=_frame_table(frames),
        nack_protocol=NACK_PROTOCOL,
        nack_messages=_frame_table([(Nack, "client"), (NackResult, "server")]),
        refusals=refusals.text(),
        limits=bounds.text(),
        errors=errors.text(),
        closes=closes.text(),
    )


def _frame_table(frames: Iterable[tuple[type[BaseModel], str]]) -> str:
    return _Table(
        ("Message", "From", "Fields besides `type`", "Description"),
        tuple((f"`{frame_name(frame)}`", side, _members(frame), _summary(frame)) for frame, side in frames),
    ).text()


def _members(frame: type[BaseModel]) -> str:
    return ", ".join(
        f"`{name}`" + ("" if field.is_required() else " (optional)")
        for name, field in frame.model_fields.items()
        if name != "type"
    )


_PAGE: Final = """<!-- Generated from packages/orbit/src/orbit/wire; `make generate` regenerates it. -->

# Event connection `{protocol}`

The WebSocket at `{path}` delivers results to consumers. A consumer sends `pull`, receives each result as a `delivery`
with a 30-second lease, stores it, and sends `ack` with the lease's epoch and secret (the *proof*). Unacknowledged
results are redelivered. Machine-readable definitions:
[JSON Schema](https://json-schema.org/draft/2020-12) of every frame in `docs/schemas/orbit.events.v1.schema.json`,
AsyncAPI 3 in `docs/schemas/orbit.events.v1.asyncapi.json`.

## Connecting

Send `Sec-WebSocket-Protocol: {protocol}` and `Authorization: Bearer <token>`. A token in the query string is not
accepted. A browser's WebSocket cannot send that header, so a web page needs a backend that connects for it. If that is
a proxy which passes on a foreign `Origin`, allow it with `--allow-origin`. Compression is disabled
because frames carry secrets. A rejected handshake returns HTTP problem details (`application/problem+json`):

{refusals}

## Frames

One JSON object per text frame. The server rejects frames with unknown or duplicate fields. Clients must ignore unknown
fields in server frames.

{messages}

- `ack_result` frames follow the order of their `ack` frames. ACKs that arrive together are processed as a batch.
- Every `pull` ends with `pull_done`, even if it was empty. The server only sends deliveries during a pull.
- The last field of a `delivery` is `snapshot`, the stored text byte for byte. Parse that text for exact numbers.
- Closing a connection does not release its leases. A proof is valid on any connection with the same credential until
  the delivery is leased again.

## Negative acknowledgement

Offer `{nack_protocol}` in addition to `{protocol}`. If the handshake response selects it, two more
frames are available; otherwise a `nack` closes the connection with 4400.

{nack_messages}

A `nack` frees the connection's slot at once. The attempt stays counted, and the proof remains valid for an `ack` until
the next lease. Repeating a `nack` changes nothing. An outdated proof or an acknowledged delivery gets
`DELIVERY_LEASE_LOST`. `ack` and `nack` frames are processed in the order of arrival.

## Limits

{limits}

## Errors

{errors}

## Close codes

{closes}
"""
