"""Recognizes what a provider's Batch API returns. Its shape shows the tier `batch`, which its usage seldom names.

That finding travels as a note (see `notes`), so a record keeps the identity that it has without it.
"""

from collections.abc import Mapping
from http import HTTPStatus
from typing import Any, Final, NamedTuple, cast

from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers import beside, service_tier
from oceanway.usage.providers.members import member

RESULT: Final = "batch_result"
SUM: Final = "batch_sum"
"""The note's values: for one request, and for a whole batch."""
_NOTE: Final = "format"
_RUNNING: Final = ("validating", "in_progress", "finalizing", "cancelling")
_OUTCOMES: Final = ("succeeded", "errored", "canceled", "expired")
_GEMINI: Final = frozenset({"key", "response", "error", "status", "request", "metadata"})


class Result(NamedTuple):
    """The result of one request of a batch.

    Attributes:
        name: the member that holds the response.
        response: empty if the request has failed.
        label: the caller's name for the request, which is unique only within its batch.
    """

    name: str
    response: object
    label: object = None


def result_of(line: object) -> Result | None:
    """Read a line of a batch's output file, or an SDK's object for it."""
    label, outcome = member(line, "custom_id"), member(line, "result")
    if label is not None and member(outcome, "type") in _OUTCOMES:  # Anthropic
        is_served = member(outcome, "type") == "succeeded"
        return Result("result", (member(outcome, "message") or outcome) if is_served else None, label)
    if type(line).__name__ == "InlinedResponse":  # Gemini's SDK
        return Result("response", member(line, "response"))
    return _of_line(cast("Mapping[str, object]", line)) if isinstance(line, Mapping) else None


def _of_line(line: Mapping[str, object]) -> Result | None:
    """A failure is free, so only its provider's exact sign of one counts."""
    response, status, error = line.get("response"), line.get("status"), line.get("error")
    if "processed_time" in line and isinstance(line.get("response"), Mapping) and (status == "") == bool(response):
        return Result("response", response, member(line, "custom_id", "key"))  # Vertex AI
    if "custom_id" in line and "response" in line:  # OpenAI, and the APIs that imitate it
        if code := member(response, "status_code"):
            body = member(response, "body")
            is_served = code == HTTPStatus.OK or member(body, "usage")
            return Result("response", (body or response) if is_served else None, line["custom_id"])
        return Result("response", None, line["custom_id"]) if error and not response else None
    if "recordId" in line and "modelInput" in line and (line.get("modelOutput") or error):  # Bedrock
        return Result("modelOutput", line.get("modelOutput"), line["recordId"])
    if "key" in line and line.keys() <= _GEMINI and (response or error or member(status, "code")):
        return Result("response", response, line["key"])  # Gemini; with further members, it could be any log
    return None


def is_batch(value: object) -> bool:
    """Whether this is OpenAI's or Anthropic's object for a whole batch."""
    return member(value, "object") == "batch" or member(value, "type") == "message_batch"


def require_ended(batch: object) -> None:
    """Reject a batch whose sum can still grow."""
    if (status := member(batch, "status")) in _RUNNING:
        raise InvalidValue("usage", f"is not final while the batch's status is {status}")


def noted(usage: Mapping[str, Any], kind: str) -> dict[str, Any]:
    """The usage with the note `RESULT` or `SUM`."""
    return {**usage, beside.NAME: {**usage.get(beside.NAME, {}), _NOTE: kind}}


def kind_of(usage: Mapping[str, Any]) -> object:
    """The note's value, if there is one."""
    return member(usage.get(beside.NAME), _NOTE)


def in_tier(usage: Mapping[str, Any]) -> Mapping[str, Any]:
    """Noted usage in the tier `batch`, unless it names another special one. OpenAI's results say `default`."""
    if kind_of(usage) in (RESULT, SUM) and not service_tier.is_special(usage.get("service_tier")):
        return {**usage, "service_tier": "batch"}
    return usage
