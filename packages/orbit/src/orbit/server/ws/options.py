"""The uvicorn options for `orbit.events.v1`, required by every server that hosts the event endpoint."""

from typing import TypedDict

from orbit.model.limits import CLIENT_FRAME_BYTES_MAX, PING_INTERVAL_SECONDS, PONG_SECONDS
from orbit.server.ws.protocol import EventSocketProtocol


class WebSocketOptions(TypedDict):
    """Keyword arguments of `uvicorn.Config`; times are seconds."""

    ws: type[EventSocketProtocol]
    ws_max_size: int
    ws_ping_interval: float
    ws_ping_timeout: float
    ws_per_message_deflate: bool


def ws_options(*, ping_interval: float = PING_INTERVAL_SECONDS, pong_timeout: float = PONG_SECONDS) -> WebSocketOptions:
    """Return the frame and pong limits (WSS-04, WSS-12), with compression off because frames carry secrets (WSS-16)."""
    return WebSocketOptions(
        ws=EventSocketProtocol,
        ws_max_size=CLIENT_FRAME_BYTES_MAX,
        ws_ping_interval=ping_interval,
        ws_ping_timeout=pong_timeout,
        ws_per_message_deflate=False,
    )
