"""Requests and how to read their responses: the building blocks, and the operations on runs."""

import dataclasses
import json
import re
import time
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import date, datetime
from decimal import Decimal
from types import SimpleNamespace
from typing import Any, Final, cast
from urllib.parse import quote
from uuid import UUID, uuid4

from pydantic import BaseModel, TypeAdapter

from oceanway.client.calls import CallState
from oceanway.client.errors import ApiError, InvalidRequest, Unavailable
from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers import frameworks, notes
from oceanway.usage.providers.members import as_dict
from oceanway.usage.providers.responses import usage_of
from oceanway.wire import (
    BATCH_MAX,
    Run,
)
from oceanway.wire.runs import Ending, Listed, RunPage, TagTotal, TagTotals

Amount = Decimal | str | int
Query = dict[str, str | int | list[str]]

_RUNS: Final = TypeAdapter(list[Run])
_BILL_POLL_SECONDS: Final = 0.1


@dataclass(frozen=True, slots=True)
class Operation[ResultT]:
    """A request under /v1: a POST if it has content, and otherwise a GET."""

    path: str
    parse: Callable[[bytes], ResultT]
    content: str | None = None
    query: Mapping[str, str | int | list[str]] | None = None
    headers: Mapping[str, str] = field(default_factory=dict[str, str])


type Steps[ResultT] = Generator[Operation[Any] | float, Any, ResultT]
"""Several requests. It yields each one and receives its result, or yields the seconds to wait."""


def admit(
    account: str,
    price_book: str,
    *,
    reserve: Amount | None = None,
    estimate: Mapping[str, Amount] | None = None,
    run_id: str | None = None,
    version: str | None = None,
    expires_in_seconds: int = 3_600,
    own_run: bool = False,
    tags: Mapping[str, str] | None = None,
    service_tier: str | None = None,
    attempt_id: UUID | None = None,
) -> Operation[Run]:
    """Reserve funds for a run, or raise `InsufficientFunds`. With `own_run` it does not join a spending window.

    Args:
        reserve: the amount to reserve.
        estimate: instead, the request's limits, such as `{"input_tokens": 1200, "output_tokens": max_tokens}`.
            The most that they can cost is reserved: in `service_tier`, such as `standard`, or else in any tier.
        attempt_id: new for each use of the model, as in `meter`. The run then goes to review if it expires, and gets
            the `run_id` of an earlier attempt that has billed nothing.
    """
    content = json_body(
        id=str(uuid4()) if run_id is None else run_id,
        account=account,
        price_book=price_book,
        price_book_version=version,
        reserve=reserve,
        **({} if estimate is None else {"estimate": estimate}),
        expires_in_seconds=expires_in_seconds,
        own_run=own_run,
        **({"tags": tags} if tags else {}),
        **given(service_tier=service_tier),
    )
    return Operation("runs", Run.model_validate_json, content, _attempt(attempt_id))


def report(run_id: str, usage: object, *, interim: bool = False, attempt_id: UUID | None = None) -> Operation[Run]:
    """Report a run's usage: quantities by unit, or a provider's `usage`, response or list of stream events.

    With `interim` it is the usage so far, and replaces the earlier reports of the open run. The `attempt_id` of
    the admission finds the run even if a retry has taken its ID.
    """
    content = json_body(usage=read_usage(usage), **({"interim": True} if interim else {}))
    # The key keeps a delayed attempt of an interim report from replacing a newer one.
    headers = {"idempotency-key": str(uuid4())} if interim else {}
    path = f"runs/{path_segment(run_id)}/usage"
    return Operation(path, Run.model_validate_json, content, _attempt(attempt_id), headers)


def correct(run_id: str, usage: object, *, idempotency_key: str | None = None) -> Operation[Run]:
    """Replace a run's usage, before or after it is billed."""
    path, headers = f"runs/{path_segment(run_id)}/corrections", {"idempotency-key": idempotency_key or str(uuid4())}
    return Operation(path, Run.model_validate_json, json_body(usage=read_usage(usage)), headers=headers)


def close_run(
    run_id: str, usage: object = None, *, outcome: Ending = "succeeded", attempt_id: UUID | None = None
) -> Operation[Run]:
    """End a run, so that it is billed and the rest of its reservation is released. `attempt_id` is as in `report`."""
    return Operation(
        f"runs/{path_segment(run_id)}/close",
        Run.model_validate_json,
        json_body(usage=read_usage(usage), outcome=outcome),
        _attempt(attempt_id),
    )


def review(call: CallState, reported: object, refusal: ApiError) -> Operation[Run]:
    """Put a run in review with its refused report, if that has a count. Its reservation ends at its expiry."""
    with suppress(InvalidRequest):
        if usage := as_dict(read_usage(reported)):
            return _review(call, "unpriced", str(refusal), usage)
    return _review(call, "no_count", str(refusal))


def unanswered(call: CallState, interruption: str) -> Operation[Run]:
    """Release the reservation of a run whose block raised without a report, and list the run for review."""
    return _review(call, "unanswered", f"{interruption} ended the block before a report")


def _review(call: CallState, cause: str, detail: str, usage: object = None) -> Operation[Run]:
    detail = re.sub("[^ -~]", "?", detail)[:1_000]
    request = post(f"runs/{path_segment(call.id)}/review", Run, cause=cause, usage=usage, detail=detail, broken=True)
    return dataclasses.replace(request, query=_attempt(call.attempt_id))


def _attempt(attempt_id: UUID | None) -> Query:
    return given(attempt_id=attempt_id and str(attempt_id))


def post[ResultT](path: str, result: type[ResultT], **body: object) -> Operation[ResultT]:
    """A POST that only OceanWay's own commands and plug-ins send."""
    return Operation(path, TypeAdapter(result).validate_json, json_body(**body))


def get[ResultT](path: str, result: type[ResultT], **query: str | int | None) -> Operation[ResultT]:
    """A GET that only OceanWay's own commands send."""
    return Operation(path, TypeAdapter(result).validate_json, query=given(**query))


def run(run_id: str) -> Operation[Run]:
    """Read a run as it is now."""
    return Operation(f"runs/{path_segment(run_id)}", Run.model_validate_json)


def runs(run_ids: Sequence[str]) -> Steps[list[Run]]:
    """Read several runs, in no particular order. Unknown IDs are left out."""
    found: list[Run] = []
    for start in range(0, len(run_ids), BATCH_MAX):
        batch = list(run_ids[start : start + BATCH_MAX])
        found += yield Operation("runs/lookup", _RUNS.validate_json, json_body(ids=batch))
    return found


def list_runs(
    account: str | None = None,
    start: date | None = None,
    end: date | None = None,
    *,
    tags: Mapping[str, str] | None = None,
    state: Listed | None = None,
    after: str | None = None,
    limit: int = 100,
) -> Operation[RunPage]:
    """Read a page of the runs that match all filters, newest first. Pass its `next` as `after` to continue."""
    query = _selection(account, start, end, tags) | given(state=state, after=after, limit=limit)
    return Operation("runs", RunPage.model_validate_json, query=query)


def totals(
    by: str,
    account: str | None = None,
    start: date | None = None,
    end: date | None = None,
    *,
    tags: Mapping[str, str] | None = None,
) -> Steps[list[TagTotal]]:
    """Total the runs that match all filters, including purged ones, by the values of the tag `by`."""
    query = _selection(account, start, end, tags) | given(by=by)
    found: list[TagTotal] = []
    after = None
    while True:
        page: TagTotals = yield Operation("totals", TagTotals.model_validate_json, query=query | given(after=after))
        found += page.totals
        if (after := page.next) is None:
            return found


def bill(run_id: str, *, wait_seconds: float = 60) -> Steps[Run]:
    """Wait until a run is settled and return it, or raise `Unavailable`."""
    deadline = time.monotonic() + wait_seconds
    while True:
        found: Run = yield run(run_id)
        if found.state == "settled":
            return found
        if time.monotonic() >= deadline:
            raise Unavailable(f"Run {found.id} is still {found.state} after {wait_seconds:g} s.")
        yield _BILL_POLL_SECONDS


def _selection(account: str | None, start: date | None, end: date | None, tags: Mapping[str, str] | None) -> Query:
    """The query parameters that choose runs."""
    if any("=" in name for name in tags or ()):
        raise InvalidRequest("tags: a name must not contain =")
    pairs = [f"{name}={value}" for name, value in (tags or {}).items()]
    return {**period_query(start, end), **given(account=account), "tag": pairs}


def given(**parameters: str | int | None) -> Query:
    """The query parameters that are not None."""
    return {name: value for name, value in parameters.items() if value is not None}


def path_segment(name: str) -> str:
    """An ID as one path segment. A server decodes %2F before routing, so quoting a slash is not enough."""
    if "/" in name or not name.strip("."):
        raise InvalidRequest("id: must not be empty, contain / or consist of dots")
    return quote(name, safe="")


def period_query(start: date | None, end: date | None) -> dict[str, str]:
    """The query parameters of a period."""
    return {
        name: value.isoformat() if isinstance(value, datetime) else f"{value.isoformat()}T00:00:00Z"
        for name, value in (("start", start), ("end", end))
        if value is not None
    }


def read_usage(reported: object) -> object:
    """The usage to send for a report, or `InvalidRequest`."""
    try:
        return usage_of(notes.on_langchains_usage(frameworks.as_one_response(reported)))
    except InvalidValue as error:
        raise InvalidRequest(f"{error.field}: {error.reason}") from None


def json_body(**body: object) -> str:
    """A request body, with exact numbers."""
    return json.dumps(body, default=_plain, separators=(",", ":"))


def _plain(value: object) -> object:
    match value:
        case Decimal():
            return str(value)
        case date():
            return value.isoformat()
        case BaseModel():
            return value.model_dump(exclude_none=True)
        case Mapping():
            return dict(cast("Mapping[str, Any]", value))
        case SimpleNamespace():
            return vars(value)
        case _ if dataclasses.is_dataclass(value) and not isinstance(value, type):
            return dataclasses.asdict(value)
        case _:
            raise InvalidRequest(f"Cannot send a {type(value).__name__}; pass a mapping, dataclass or Pydantic model.")
