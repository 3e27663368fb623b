"""The bodies of HTTP requests (sections 14 and 15), from which the OpenAPI document is generated.

Parsing is strict: unknown members and values of another type are rejected, and `1.0` and `1e2` are not integers
(API-04). `null` in an optional member counts as omitted, except in `result`, `input` and `progress`, where it is a
value (SUB-12, TSK-18). These hold the exact text of their JSON value and are never decoded (SRC-19).
"""

import re
from contextlib import suppress
from datetime import MAXYEAR, UTC, datetime
from typing import Annotated, Any, ClassVar, Final, Literal

from pydantic import (
    AfterValidator,
    BaseModel,
    ConfigDict,
    Field,
    StringConstraints,
    ValidationInfo,
    WithJsonSchema,
    field_validator,
)

from orbit.model.limits import (
    ADDITIONAL_ATTEMPTS_MAX,
    BODY_BYTES_MAX,
    JSON_DEPTH_MAX,
    MAX_ATTEMPTS_DEFAULT,
    MAX_ATTEMPTS_MAX,
    MAX_PENDING_DEFAULT,
    MAX_PENDING_MAX,
    PROGRESS_LENGTH_MAX,
    REASON_LENGTH_MAX,
    RESULT_BYTES_MAX,
    SEQUENCE_MAX,
    SUBSCRIPTION_NAME_PATTERN,
    TASK_ATTEMPTS_DEFAULT,
    TASK_ATTEMPTS_MAX,
    TASK_BODY_BYTES_MAX,
    WORKER_CLAIM_MAX,
)
from orbit.model.states import ResultType
from orbit.wire.frames import EventType, Secret

NAME_LENGTH_MAX: Final = 64
WORKER_ID_LENGTH_MAX: Final = 128
_ONE_LINE: Final = r"^[^\u0000-\u001f\u007f]*$"
_NO_NUL: Final = r"^[^\u0000]*$"
_RFC_3339: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:Z|[+-]\d\d:[0-5]\d)", re.ASCII)

RAW_MEMBERS: Final = frozenset({"input", "result", "progress"})
"""Members that are kept as text; the only ones whose `null` is a value."""


def _distinct(types: list[EventType]) -> list[EventType]:
    if len(set(types)) < len(types):
        raise ValueError("types must not contain duplicates")
    return types


def _storable(text: str) -> str:
    if "\0" in text:
        raise ValueError("must not contain the character U+0000")
    return text


def _moment(text: str) -> str:
    """The bounds keep the time representable in every time zone."""
    with suppress(ValueError, OverflowError):
        if _RFC_3339.fullmatch(text) and 1 < datetime.fromisoformat(text).astimezone(UTC).year < MAXYEAR:
            return text
    raise ValueError("must be an RFC 3339 time with an offset, such as 2026-01-31T09:30:00Z, before the year 9999")


Moment = Annotated[str, AfterValidator(_moment), WithJsonSchema({"type": "string", "format": "date-time"})]
Name = Annotated[str, StringConstraints(min_length=1, max_length=NAME_LENGTH_MAX, pattern=_ONE_LINE)]
WorkerId = Annotated[str, StringConstraints(min_length=1, max_length=WORKER_ID_LENGTH_MAX, pattern=_ONE_LINE)]
Revision = Annotated[int, Field(ge=1, le=SEQUENCE_MAX)]
Note = Annotated[str, StringConstraints(max_length=REASON_LENGTH_MAX, pattern=_NO_NUL)]
"""A reason that may be empty."""
Reason = Annotated[
    str,
    StringConstraints(strip_whitespace=True, min_length=1, max_length=REASON_LENGTH_MAX),
    AfterValidator(_storable),
    WithJsonSchema(
        {
            "type": "string",
            "minLength": 1,
            "maxLength": REASON_LENGTH_MAX,
            "pattern": r"^[^\u0000]*[^\s\u0000][^\u0000]*$",
            "description": f"must be 1 to {REASON_LENGTH_MAX} characters after trimming white space",
        }
    ),
]
Types = Annotated[
    list[EventType],
    Field(max_length=len(ResultType), json_schema_extra={"uniqueItems": True}),
    AfterValidator(_distinct),
]
ExactJson = Annotated[
    str,
    WithJsonSchema(
        {
            "description": f"Any JSON value, `null` included, of at most {RESULT_BYTES_MAX} bytes and {JSON_DEPTH_MAX} "
            "levels; its text is kept byte for byte."
        }
    ),
]
Progress = Annotated[
    str,
    StringConstraints(max_length=PROGRESS_LENGTH_MAX),
    WithJsonSchema({"description": f"Any JSON value, `null` included, of at most {PROGRESS_LENGTH_MAX} characters."}),
]


class RequestBody(BaseModel):
    """Base class of request bodies.

    Attributes:
        bytes_max: maximum size of the body.
    """

    model_config = ConfigDict(strict=True, frozen=True, extra="forbid", hide_input_in_errors=True)

    bytes_max: ClassVar[int] = BODY_BYTES_MAX

    def __repr_args__(self) -> list[tuple[str | None, Any]]:
        """Show no value: bodies hold secrets, inputs and results (AUT-14, API-10)."""
        return []


class SubscriptionCreate(RequestBody):
    """Create a subscription to the results of one queue."""

    name: Annotated[str, StringConstraints(pattern=SUBSCRIPTION_NAME_PATTERN)]
    queue: Name
    types: Types | None = Field(default=None, description="result event types to deliver; omitted or empty: all four")
    from_sequence: Annotated[int, Field(ge=0, le=SEQUENCE_MAX)] | None = Field(
        default=None, description="results after this sequence; omitted: after the newest; 0: the whole journal"
    )
    max_pending: Annotated[int, Field(ge=0, le=MAX_PENDING_MAX)] | None = Field(
        default=None, description=f"maximum unacknowledged deliveries; omitted or 0: {MAX_PENDING_DEFAULT}"
    )
    max_attempts: Annotated[int, Field(ge=0, le=MAX_ATTEMPTS_MAX)] | None = Field(
        default=None, description=f"maximum attempts per delivery; omitted or 0: {MAX_ATTEMPTS_DEFAULT}"
    )
    exist_ok: bool | None = Field(
        default=None, description="return the credential's subscription of this name if its settings are the same"
    )


class SubscriptionChange(RequestBody):
    """Pause or resume a subscription."""

    expected_revision: Revision = Field(description="`revision` of the subscription, as last seen")
    reason: Note | None = None


class DeliveryRetry(RequestBody):
    """Add attempts to the budget of a delivery that is `EXPIRED`."""

    expected_revision: Revision = Field(description="`revision` of the delivery, as last seen")
    reason: Reason
    additional_attempts: Annotated[int, Field(ge=1, le=ADDITIONAL_ATTEMPTS_MAX)]


class TaskSubmit(RequestBody):
    """Submit a task to a queue."""

    bytes_max: ClassVar[int] = TASK_BODY_BYTES_MAX

    queue: Name
    input: ExactJson
    effect_policy: Literal["safe", "unsafe"] | None = Field(
        default=None,
        description="whether the task is safe to run again; omitted: the queue's, initially unsafe. "
        "A credential with --own-results can choose safe only on a safe queue",
    )
    max_attempts: Annotated[int, Field(ge=1, le=TASK_ATTEMPTS_MAX)] | None = Field(
        default=None, description=f"omitted: {TASK_ATTEMPTS_DEFAULT}"
    )
    start_at: Moment | None = Field(default=None, description="no worker gets the task earlier; omitted or past: now")

    @property
    def start_time(self) -> datetime | None:
        """`start_at`, parsed."""
        return None if self.start_at is None else datetime.fromisoformat(self.start_at).astimezone(UTC)


class TaskCancel(RequestBody):
    """Cancel a task that has not ended."""

    bytes_max: ClassVar[int] = TASK_BODY_BYTES_MAX

    expected_revision: Revision | None = Field(default=None, description="omitted: cancel any revision")
    reason: Note | None = None


class TaskResolve(RequestBody):
    """Set the authoritative result of a task in `needs_review`."""

    bytes_max: ClassVar[int] = TASK_BODY_BYTES_MAX

    expected_revision: Revision
    outcome: Literal["succeeded", "failed", "cancelled"]
    reason: Reason
    result: ExactJson | None = Field(default=None, description="omitted: keep the previous result; null: no result")


class TaskRerun(RequestBody):
    """Queue a task in `needs_review` or `failed` again."""

    expected_revision: Revision
    reason: Reason


class WorkerClaim(RequestBody):
    """Claim ready tasks from a queue."""

    queue: Name
    worker_id: WorkerId
    max: Annotated[int, Field(ge=1, le=WORKER_CLAIM_MAX)] | None = Field(default=None, description="omitted: 1")


class AttemptHeartbeat(RequestBody):
    """Renew an attempt's lease."""

    lease_secret: Secret
    progress: Progress | None = Field(default=None, description="shown while the attempt runs; omitted: unchanged")


class AttemptConfirm(RequestBody):
    """Confirm the result of an attempt."""

    bytes_max: ClassVar[int] = TASK_BODY_BYTES_MAX

    lease_secret: Secret
    outcome: Literal["succeeded", "failed", "cancelled"] = Field(description="cancelled: stopped without an effect")
    effect: Literal["none", "unknown"] | None = Field(default=None, description="omitted: none")
    retryable: bool | None = Field(default=None, description="omitted: false")
    result: ExactJson | None = Field(default=None, description="omitted: no result")

    @field_validator("effect")
    @classmethod
    def _known_if_cancelled(cls, effect: str | None, info: ValidationInfo) -> str | None:
        if effect == "unknown" and info.data.get("outcome") == "cancelled":
            raise ValueError("must be none if the outcome is cancelled")
        return effect
