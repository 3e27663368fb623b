"""Maps HTTP statuses to delivery outcomes (F28, RTY-01, RTY-02).

No status quarantines an event. A status describes the endpoint, its configuration or its load; only the
consumer, in a well-formed result for that event, may declare an event unprocessable (DLV-05).

| Status | Code | Answered | Why |
|---|---|---|---|
| 2xx other than 200 | ack_invalid | no | a success without results is not a receipt (DLV-06) |
| 3xx | dependency_unavailable | yes | redirects are never followed (F86) |
| 400, 415, 422 | dependency_unavailable | no | the endpoint rejects something in this batch |
| 401, 403, 404, 405, 410, other 4xx | dependency_unavailable | yes | the configuration is wrong |
| 408 | timeout | no | |
| 413 | event_too_large | yes | for an event sent alone; a larger request is split and sent again |
| 429, 503 | capacity_protected | yes | `Retry-After` pauses the whole destination |
| 504 | timeout | no | a gateway timed out after the consumer may have started |
| 500, 502, other 5xx | dependency_unavailable | no | one of the deliveries may have caused the failure |

With *Answered: no*, the deliveries are retried in progressively smaller batches, which finds the one bad
event and lets the others complete.
"""

from dataclasses import dataclass
from http import HTTPStatus
from typing import Final

from seapost.model.outcome import ErrorCode


@dataclass(frozen=True, slots=True)
class Meaning:
    """The outcome that a status implies for every delivery of the request."""

    code: ErrorCode
    answered: bool


_UNAVAILABLE_BATCH: Final = Meaning(ErrorCode.DEPENDENCY_UNAVAILABLE, answered=False)
_MISCONFIGURED: Final = Meaning(ErrorCode.DEPENDENCY_UNAVAILABLE, answered=True)
_BUSY: Final = Meaning(ErrorCode.CAPACITY_PROTECTED, answered=True)
_LATE: Final = Meaning(ErrorCode.TIMEOUT, answered=False)
NO_RECEIPT: Final = Meaning(ErrorCode.ACK_INVALID, answered=False)

STATUSES: Final[dict[int, Meaning]] = {
    HTTPStatus.BAD_REQUEST: _UNAVAILABLE_BATCH,
    HTTPStatus.REQUEST_TIMEOUT: _LATE,
    HTTPStatus.REQUEST_ENTITY_TOO_LARGE: Meaning(ErrorCode.EVENT_TOO_LARGE, answered=True),
    HTTPStatus.UNSUPPORTED_MEDIA_TYPE: _UNAVAILABLE_BATCH,
    HTTPStatus.UNPROCESSABLE_ENTITY: _UNAVAILABLE_BATCH,
    HTTPStatus.TOO_MANY_REQUESTS: _BUSY,
    HTTPStatus.SERVICE_UNAVAILABLE: _BUSY,
    HTTPStatus.GATEWAY_TIMEOUT: _LATE,
}


def may_hide_work(status: int) -> bool:
    """Whether a consumer may have applied events before it, or a proxy, answered with this status other than 200."""
    return status // 100 in {2, 5} or status == HTTPStatus.REQUEST_TIMEOUT


def meaning_of(status: int) -> Meaning:
    """Look up a status other than 200 in the table above, falling back to its status class."""
    known = STATUSES.get(status)
    if known is not None:
        return known
    match status // 100:
        case 2:
            return NO_RECEIPT
        case 3 | 4:
            return _MISCONFIGURED
        case _:
            return _UNAVAILABLE_BATCH
