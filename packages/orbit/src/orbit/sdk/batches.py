"""Batch requests and their items, which are checked when they are made."""

from collections.abc import Callable, Iterable, Iterator
from datetime import datetime
from typing import Any, Final, Literal
from uuid import UUID

from pydantic import BaseModel

from orbit.model.exact_json import RawJson, is_deeper, text_of
from orbit.model.limits import BATCH_ITEMS_MAX, JSON_DEPTH_MAX, RESULT_BYTES_MAX, TASK_ATTEMPTS_DEFAULT
from orbit.sdk.errors import OrbitApiError, api_error
from orbit.sdk.requests import Call, key_text
from orbit.sdk.values import Receipt, Task, TaskClaim
from orbit.wire.administration import TaskSummary
from orbit.wire.batches import ConfirmItem, RerunItem, SubmitItem
from orbit.wire.times import time_text

BATCH_BYTES_MAX: Final = 1_000_000
"""Below the 1 MiB that nginx accepts by default. A larger item is sent alone."""


class NewTask:
    """A task for `submit_many`, with the arguments of `submit`. Raises ValueError or TypeError for an invalid one.

    A missing idempotency key is generated here, so submitting the same object again creates no second task.
    """

    def __init__(
        self,
        queue: str,
        input: object,  # noqa: A002 - as in `submit`
        *,
        effect_policy: Literal["safe", "unsafe"] | None = None,
        max_attempts: int = TASK_ATTEMPTS_DEFAULT,
        start_at: datetime | None = None,
        idempotency_key: str | int | UUID | None = None,
    ) -> None:
        self.item: Final = SubmitItem(
            queue=queue,
            input=_checked_text("input", input),
            effect_policy=effect_policy,
            max_attempts=max_attempts,
            start_at=start_text(start_at),
            idempotency_key=key_text(idempotency_key),
        )


class TaskResult:
    """A result for `confirm_many`, with the arguments of `confirm`. Raises ValueError or TypeError if it is invalid."""

    def __init__(
        self,
        claim: TaskClaim,
        *,
        outcome: Literal["succeeded", "failed", "cancelled"],
        effect: Literal["none", "unknown"] = "none",
        retryable: bool = False,
        result: object = None,
        result_text: str | None = None,
    ) -> None:
        if result_text is not None:
            if result is not None:
                raise ValueError("pass either result or result_text, not both")
            result = RawJson(result_text)
        self.claim: Final = claim
        self.item: Final = ConfirmItem(
            attempt_id=claim.attempt_id,
            lease_secret=claim.lease_secret,
            outcome=outcome,
            effect=effect,
            retryable=retryable,
            result=None if result is None else _checked_text("result", result),
        )


def submissions(tasks: Iterable[NewTask]) -> Iterator[Call[list[Task | OrbitApiError]]]:
    """The requests that submit these tasks."""
    for body in _bodies([_item_text(task.item, "input") for task in tasks]):
        yield Call("POST", "/v1/task-batches", _reading_outcomes("task", Task), body=body)


def confirmations(results: Iterable[TaskResult]) -> Iterator[Call[list[Receipt | OrbitApiError]]]:
    """The requests that confirm these results."""
    for body in _bodies([_item_text(result.item, "result") for result in results]):
        yield Call("POST", "/v1/worker/results", _reading_outcomes("receipt", Receipt), body=body)


def reruns(tasks: Iterable[Task | TaskSummary], reason: str) -> Iterator[Call[list[Task | OrbitApiError]]]:
    """The requests that rerun these tasks. A revision can be rerun only once, so it serves as the key."""
    items = [
        RerunItem(
            task_id=one.task_id,
            expected_revision=one.revision,
            reason=reason,
            idempotency_key=f"revision-{one.revision}",
        )
        for one in tasks
    ]
    for body in _bodies([item.model_dump_json() for item in items]):
        yield Call("POST", "/v1/task-reruns", _reading_outcomes("task", Task), body=body)


def start_text(start_at: object) -> str | None:
    """A start time as it is sent. Raises ValueError for a naive one, which would depend on this machine's zone."""
    if start_at is None:
        return None
    if not isinstance(start_at, datetime) or start_at.utcoffset() is None:
        raise ValueError("start_at must be a datetime with a time zone, such as datetime.now(UTC) + delay")
    return time_text(start_at)


def _checked_text(name: str, value: object) -> str:
    text = text_of(value)
    if len(text.encode()) > RESULT_BYTES_MAX:
        raise ValueError(f"{name} must be at most {RESULT_BYTES_MAX} bytes")
    if is_deeper(text):
        raise ValueError(f"{name} must be nested at most {JSON_DEPTH_MAX} levels deep")
    return text


def _item_text(item: SubmitItem | ConfirmItem, exact: str) -> str:
    """Null members are left out, as in the single request, whose fingerprint an item shares (IDM-10)."""
    head, text = item.model_dump_json(exclude={exact}, exclude_none=True), getattr(item, exact)
    return head if text is None else f'{head[:-1]},"{exact}":{text}}}'


def _bodies(items: list[str]) -> Iterator[str]:
    groups: list[list[str]] = []
    free = 0
    for item in items:
        size = len(item.encode())
        if size > free or len(groups[-1]) == BATCH_ITEMS_MAX:
            groups.append([])
            free = BATCH_BYTES_MAX
        groups[-1].append(item)
        free -= size
    return ('{"items":[' + ",".join(group) + "]}" for group in groups)


def _reading_outcomes[ModelT: BaseModel](
    member: str, model: type[ModelT]
) -> Callable[[Any], list[ModelT | OrbitApiError]]:
    def outcome(item: dict[str, Any]) -> ModelT | OrbitApiError:
        if (problem := item["problem"]) is None:
            return model.model_validate(item[member])
        return api_error(problem["status"], problem["code"], problem["detail"], problem["request_id"])

    return lambda body: [outcome(item) for item in body["items"]]
