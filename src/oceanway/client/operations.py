"""The request of each operation and how to read its response. Both clients send them."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime
from decimal import Decimal
from types import SimpleNamespace
from typing import Any, Final, Generic, TypeVar, cast
from urllib.parse import quote
from uuid import uuid4

from pydantic import BaseModel, TypeAdapter

from oceanway.client.errors import InvalidRequest
from oceanway.client.models import (
    BATCH_MAX,
    PAGE_MAX,
    Account,
    Case,
    Outcome,
    PriceBook,
    RecordResult,
    Run,
    Statement,
    UsageRecord,
)
from oceanway.contracts.errors import InvalidValue
from oceanway.contracts.providers.responses import usage_of

Amount = Decimal | str | int
ResultT = TypeVar("ResultT")

_RUNS: Final = TypeAdapter(list[Run])
_RESULTS: Final = TypeAdapter(list[RecordResult])
_PRICE_BOOKS: Final = TypeAdapter(list[PriceBook])
_CASES: Final = TypeAdapter(list[Case])


@dataclass(frozen=True, slots=True)
class Operation(Generic[ResultT]):
    """A request under /v1: a POST if it has content, and otherwise a GET."""

    path: str
    parse: Callable[[bytes], ResultT]
    content: str | None = None
    query: Mapping[str, str | int] | None = None
    headers: Mapping[str, str] = field(default_factory=dict[str, str])


def create_account(account: str, currency: str) -> Operation[Account]:
    """POST /accounts."""
    return Operation("accounts", Account.model_validate_json, _json(id=account, currency=currency))


def account(name: str) -> Operation[Account]:
    """GET /accounts/{account}."""
    return Operation(f"accounts/{_segment(name)}", Account.model_validate_json)


def top_up(account: str, amount: Amount, reference: str) -> Operation[Account]:
    """POST /accounts/{account}/top-ups."""
    content = _json(amount=amount, reference=reference)
    return Operation(f"accounts/{_segment(account)}/top-ups", Account.model_validate_json, content)


def publish_prices(
    name: str, prices: Mapping[str, Amount], per: int, version: str, currency: str
) -> Operation[PriceBook]:
    """POST /price-books."""
    content = _json(name=name, prices=prices, per=per, version=version, currency=currency)
    return Operation("price-books", PriceBook.model_validate_json, content)


def price_books(offset: int) -> Operation[list[PriceBook]]:
    """GET /price-books, one page."""
    return Operation("price-books", _PRICE_BOOKS.validate_json, query={"offset": offset, "limit": PAGE_MAX})


def cases(offset: int) -> Operation[list[Case]]:
    """GET /cases, one page."""
    return Operation("cases", _CASES.validate_json, query={"offset": offset, "limit": PAGE_MAX})


def admit(
    account: str,
    price_book: str,
    *,
    reserve: Amount,
    run_id: str | None,
    version: str | None,
    expires_in_seconds: int,
    own_run: bool,
) -> Operation[Run]:
    """POST /runs."""
    content = _json(
        id=str(uuid4()) if run_id is None else run_id,
        account=account,
        price_book=price_book,
        price_book_version=version,
        reserve=reserve,
        expires_in_seconds=expires_in_seconds,
        **_own_run(is_set=own_run),
    )
    return Operation("runs", Run.model_validate_json, content)


def report(run_id: str, usage: object) -> Operation[Run]:
    """POST /runs/{run}/usage."""
    return Operation(f"runs/{_segment(run_id)}/usage", Run.model_validate_json, _json(usage=_usage(usage)))


def correct(run_id: str, usage: object, idempotency_key: str | None) -> Operation[Run]:
    """POST /runs/{run}/corrections."""
    path, headers = f"runs/{_segment(run_id)}/corrections", {"idempotency-key": idempotency_key or str(uuid4())}
    return Operation(path, Run.model_validate_json, _json(usage=_usage(usage)), headers=headers)


def close_run(run_id: str, usage: object, outcome: Outcome) -> Operation[Run]:
    """POST /runs/{run}/close."""
    return Operation(
        f"runs/{_segment(run_id)}/close", Run.model_validate_json, _json(usage=_usage(usage), outcome=outcome)
    )


def record(records: Sequence[UsageRecord], *, combine: bool, own_run: bool) -> Operation[list[RecordResult]]:
    """POST /usage."""
    content = _json(records=list(records), combine=combine, **_own_run(is_set=own_run))
    return Operation("usage", _RESULTS.validate_json, content)


def run(run_id: str) -> Operation[Run]:
    """GET /runs/{run}."""
    return Operation(f"runs/{_segment(run_id)}", Run.model_validate_json)


def runs(run_ids: Sequence[str]) -> list[Operation[list[Run]]]:
    """POST /runs/lookup, once for each batch of IDs."""
    batches = (list(run_ids[start : start + BATCH_MAX]) for start in range(0, len(run_ids), BATCH_MAX))
    return [Operation("runs/lookup", _RUNS.validate_json, _json(ids=batch)) for batch in batches]


def statement(account: str, start: date | None, end: date | None) -> Operation[Statement]:
    """GET /accounts/{account}/statement."""
    path = f"accounts/{_segment(account)}/statement"
    return Operation(path, Statement.model_validate_json, query=_period(start, end))


def statement_csv(account: str, start: date | None, end: date | None) -> Operation[str]:
    """GET /accounts/{account}/statement.csv."""
    return Operation(f"accounts/{_segment(account)}/statement.csv", bytes.decode, query=_period(start, end))


def _own_run(*, is_set: bool) -> dict[str, bool]:
    """A server of release 0.2.0 rejects the field, so it is sent only when set."""
    return {"own_run": True} if is_set else {}


def _segment(name: str) -> str:
    """An ID as one path segment. A server decodes %2F before routing, so quoting a slash is not enough."""
    if "/" in name or not name.strip("."):
        raise InvalidRequest("id: must not be empty, contain / or consist of dots")
    return quote(name, safe="")


def _period(start: date | None, end: date | None) -> dict[str, str]:
    return {
        name: value.isoformat() if isinstance(value, datetime) else f"{value.isoformat()}T00:00:00Z"
        for name, value in (("start", start), ("end", end))
        if value is not None
    }


def _usage(reported: object) -> object:
    try:
        return usage_of(reported)
    except InvalidValue as error:
        raise InvalidRequest(f"{error.field}: {error.reason}") from None


def _json(**body: object) -> str:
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
