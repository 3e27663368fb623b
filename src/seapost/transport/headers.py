"""Optional HTTP headers of `seapost.delivery.v1`.

Both ends refuse unknown fields in a body, so additions to the protocol travel in headers, which a peer may ignore.
"""

import re
from dataclasses import replace
from typing import Final

from seapost.transport.protocol import DeliveryRequest

TIMEOUT: Final = "seapost-timeout-ms"
"""Request: the receiver answers within this many milliseconds, with whatever it has finished."""

PROGRESS: Final = "seapost-progress"
"""Request: with the value 1, the caller accepts a streamed response that starts with progress reports."""

ERROR_TEXT_BYTES: Final = "seapost-error-text-bytes"
"""Request: the caller accepts a `message` and a `traceback` of this many bytes of JSON in each failed result."""

LAST_ATTEMPTS: Final = "seapost-last-attempts"
"""Request: a hexadecimal number whose bit N is set if the delivery at position N is on its last attempt."""

TENANT_LIMIT: Final = "seapost-tenant-limit"
"""Request: with the value 1, the destination limits how many deliveries of one tenant run at once."""

DELIVERIES_MAX: Final = "seapost-deliveries-max"
"""Response: the request was refused because it had more deliveries than this."""

NOT_STARTED: Final = "seapost-not-started"
"""Response: with the value 1, the receiver itself refused the request. A proxy may answer 503 after forwarding it."""

_MASK: Final = re.compile(r"[0-9a-f]{1,2500}")
_POSITIVE: Final = re.compile(r"[1-9][0-9]{0,11}")


def positive_integer(text: str | None) -> int | None:
    """The value of a numeric header; None when it is absent or invalid."""
    return int(text) if text is not None and _POSITIVE.fullmatch(text) else None


def last_attempts(request: DeliveryRequest) -> str:
    """The value of `LAST_ATTEMPTS`; empty if it need not be sent."""
    mask = sum(1 << position for position, one in enumerate(request.deliveries) if one.is_last_attempt)
    return f"{mask:x}" if mask else ""


def with_last_attempts(request: DeliveryRequest, text: str) -> DeliveryRequest:
    """The inverse of `last_attempts`. An invalid value marks no delivery."""
    if not _MASK.fullmatch(text):
        return request
    mask = int(text, 16)
    flagged = (one._replace(is_last_attempt=bool(mask >> at & 1)) for at, one in enumerate(request.deliveries))
    return replace(request, deliveries=tuple(flagged))
