"""Request and response bodies of batch submission, confirmation and rerun over HTTP (TSK-11)."""

from typing import Annotated, ClassVar, cast

from pydantic import Field, StringConstraints

from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.model.exact_json import DEPTH_AROUND_INPUT, raw_elements
from orbit.model.limits import BATCH_ITEMS_MAX, IDEMPOTENCY_KEY_LENGTH_MAX, TASK_BODY_BYTES_MAX
from orbit.wire.answers import AnswerBody, Receipt, Task
from orbit.wire.bodies import AttemptConfirm, RequestBody, TaskRerun, TaskSubmit
from orbit.wire.frames import Id
from orbit.wire.problems import Problem
from orbit.wire.strict_body import Given, invalid, invalid_member, read_members, read_request

Key = Annotated[str, StringConstraints(pattern=rf"^[\x21-\x7e]{{1,{IDEMPOTENCY_KEY_LENGTH_MAX}}}$")]


class SubmitItem(TaskSubmit):
    """One task of a batch. Its key is interchangeable with the `Idempotency-Key` of a single submission."""

    idempotency_key: Key


class ConfirmItem(AttemptConfirm):
    """One result of a batch."""

    attempt_id: Id


class RerunItem(TaskRerun):
    """One rerun of a batch. Its key is interchangeable with the `Idempotency-Key` of a single rerun."""

    task_id: Id
    idempotency_key: Key


class RerunBatch(RequestBody):
    """Rerun several tasks, each in its own transaction."""

    bytes_max: ClassVar[int] = TASK_BODY_BYTES_MAX

    items: list[RerunItem] = Field(min_length=1, max_length=BATCH_ITEMS_MAX)


class SubmitBatch(RequestBody):
    """Submit several tasks in one transaction."""

    bytes_max: ClassVar[int] = TASK_BODY_BYTES_MAX

    items: list[SubmitItem] = Field(min_length=1, max_length=BATCH_ITEMS_MAX)


class ConfirmBatch(RequestBody):
    """Confirm several attempts in one transaction."""

    bytes_max: ClassVar[int] = TASK_BODY_BYTES_MAX

    items: list[ConfirmItem] = Field(min_length=1, max_length=BATCH_ITEMS_MAX)


class SubmitOutcome(AnswerBody):
    """The task, or the reason why it was refused."""

    task: Task | None
    replayed: bool
    problem: Problem | None


class ConfirmOutcome(AnswerBody):
    """The receipt, or the reason why the result was refused."""

    receipt: Receipt | None
    replayed: bool
    problem: Problem | None


class SubmitOutcomes(AnswerBody):
    """One outcome per submitted item, in request order."""

    items: list[SubmitOutcome]


class ConfirmOutcomes(AnswerBody):
    """One outcome per confirmed item, in request order."""

    items: list[ConfirmOutcome]


def read_batch[ItemT: RequestBody](model: type[ItemT], data: bytes) -> list[Given[ItemT]]:
    """Read each item as the body of a single request. Raises OrbitError, naming the first malformed item."""
    members = read_members(data, around=DEPTH_AROUND_INPUT)
    if list(members) != ["items"]:
        raise invalid_member("/items", "is required and must be the only field")
    try:
        texts = raw_elements(members["items"], BATCH_ITEMS_MAX)
    except ValueError:
        texts = []
    if not texts:
        raise invalid_member("/items", f"must be an array of 1 to {BATCH_ITEMS_MAX} objects")
    return [_read_item(model, text, f"/items/{index}") for index, text in enumerate(texts)]


def _read_item[ItemT: RequestBody](model: type[ItemT], text: str, pointer: str) -> Given[ItemT]:
    try:
        return read_request(model, text.encode())
    except OrbitError as error:
        if error.code is not ErrorCode.VALIDATION_FAILED:
            raise OrbitError(error.code, f"{pointer}: {error.detail}") from None
        errors = cast("list[dict[str, str]]", error.extensions["errors"])
        raise invalid([one | {"pointer": pointer + one["pointer"]} for one in errors]) from None
