"""One method per operation of the API."""

from __future__ import annotations

import time
from collections.abc import Generator, Mapping, Sequence
from contextlib import contextmanager
from datetime import date, datetime
from decimal import Decimal
from typing import Any, Self
from urllib.parse import quote
from uuid import uuid4

from oceanway.client.errors import ApiError, Conflict, InvalidRequest, Unavailable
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
from oceanway.client.transport import Transport

Amount = Decimal | str | int


class Client:
    """A thread-safe client. Use it as a context manager to close its connections.

    Args:
        url: defaults to OCEANWAY_API_URL, then to the server that `oceanway up` started in the current directory.
        key: defaults to OCEANWAY_API_KEY, then to that server's key.
        timeout_seconds: limit for each attempt.
        retry_seconds: how long to retry while the API is unavailable.
    """

    def __init__(
        self, url: str | None = None, key: str | None = None, *, timeout_seconds: float = 30, retry_seconds: float = 30
    ) -> None:
        self._api = Transport(url, key, timeout_seconds=timeout_seconds, retry_seconds=retry_seconds)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the connections."""
        self._api.close()

    def create_account(self, account: str, currency: str = "USD") -> Account:
        """Create an account unless it exists."""
        return Account.model_validate_json(self._api.post("accounts", id=account, currency=currency).content)

    def account(self, account: str) -> Account:
        """Read an account's balances."""
        return Account.model_validate_json(self._api.get(f"accounts/{_segment(account)}").content)

    def top_up(self, account: str, amount: Amount, *, reference: str) -> Account:
        """Credit a payment, once per `reference`."""
        response = self._api.post(f"accounts/{_segment(account)}/top-ups", amount=amount, reference=reference)
        return Account.model_validate_json(response.content)

    def publish_prices(
        self, name: str, prices: Mapping[str, Amount], *, per: int = 1, version: str = "1", currency: str = "USD"
    ) -> PriceBook:
        """Publish a version of a price book, with prices for `per` units. New runs use the last version published."""
        response = self._api.post("price-books", name=name, prices=prices, per=per, version=version, currency=currency)
        return PriceBook.model_validate_json(response.content)

    def price_books(self) -> list[PriceBook]:
        """List every version of every price book, oldest first."""
        return [PriceBook.model_validate(item) for item in self._pages("price-books")]

    def admit(
        self,
        account: str,
        price_book: str,
        *,
        reserve: Amount,
        run_id: str | None = None,
        version: str | None = None,
        expires_in_seconds: int = 3_600,
    ) -> Run:
        """Reserve funds for a run, or raise `InsufficientFunds`."""
        response = self._api.post(
            "runs",
            id=str(uuid4()) if run_id is None else run_id,
            account=account,
            price_book=price_book,
            price_book_version=version,
            reserve=reserve,
            expires_in_seconds=expires_in_seconds,
        )
        return Run.model_validate_json(response.content)

    def report(self, run_id: str, usage: object) -> Run:
        """Report a run's usage: quantities by unit, or the `usage` of an OpenAI or Anthropic response."""
        return Run.model_validate_json(self._api.post(f"runs/{_segment(run_id)}/usage", usage=usage).content)

    def correct(self, run_id: str, usage: object, *, idempotency_key: str | None = None) -> Run:
        """Replace a run's usage, before or after it is billed."""
        key = idempotency_key or str(uuid4())
        response = self._api.post(f"runs/{_segment(run_id)}/corrections", usage=usage, idempotency_key=key)
        return Run.model_validate_json(response.content)

    def close_run(self, run_id: str, usage: object = None, *, outcome: Outcome = "succeeded") -> Run:
        """End a run, so that it is billed and the rest of its reservation is released."""
        response = self._api.post(f"runs/{_segment(run_id)}/close", usage=usage, outcome=outcome)
        return Run.model_validate_json(response.content)

    @contextmanager
    def meter(
        self,
        account: str,
        price_book: str,
        *,
        reserve: Amount,
        run_id: str | None = None,
        version: str | None = None,
        expires_in_seconds: int = 3_600,
    ) -> Generator[MeteredCall]:
        """Admit a run for the block, which must call `report`. If it raises before that, the run is closed as failed.

        Raises:
            InsufficientFunds: the block did not run.
            Conflict: `run_id` names a closed run, which reserves nothing. The block did not run.
            InvalidRequest: the block ended without a report. The reservation is released.
        """
        run = self.admit(
            account, price_book, reserve=reserve, run_id=run_id, version=version, expires_in_seconds=expires_in_seconds
        )
        if run.outcome is not None:
            raise Conflict(f"run_id: the run has already {run.outcome}; give each call its own ID")
        call = MeteredCall(self, run.id)
        try:
            yield call
            if not call.has_usage:
                raise InvalidRequest("usage: call report() before leaving the meter() block")
        except BaseException as error:
            if not call.has_usage:
                try:
                    self.close_run(run.id, outcome="failed")
                except ApiError as failure:
                    error.add_note(f"OceanWay could not close run {run.id}: {failure}")
            raise

    def record(self, records: Sequence[UsageRecord], *, combine: bool = False) -> list[RecordResult]:
        """Bill up to 1,000 records of past usage, and return their results in order."""
        response = self._api.post("usage", records=list(records), combine=combine)
        return [RecordResult.model_validate(item) for item in response.json()]

    def run(self, run_id: str) -> Run:
        """Read a run as it is now."""
        return Run.model_validate_json(self._api.get(f"runs/{_segment(run_id)}").content)

    def runs(self, run_ids: Sequence[str]) -> list[Run]:
        """Read several runs, in no particular order. Unknown IDs are left out."""
        return [
            Run.model_validate(item)
            for start in range(0, len(run_ids), BATCH_MAX)
            for item in self._api.post("runs/lookup", ids=list(run_ids[start : start + BATCH_MAX])).json()
        ]

    def bill(self, run_id: str, *, wait_seconds: float = 60) -> Run:
        """Wait until a run is settled and return it, or raise `Unavailable`."""
        deadline = time.monotonic() + wait_seconds
        while (run := self.run(run_id)).state != "settled":
            if time.monotonic() >= deadline:
                raise Unavailable(f"Run {run_id} is still {run.state} after {wait_seconds:g} s.")
            time.sleep(0.1)
        return run

    def statement(self, account: str, start: date | None = None, end: date | None = None) -> Statement:
        """Read the charges for usage from `start` up to, but excluding, `end`. Dates mean midnight UTC."""
        response = self._api.get(f"accounts/{_segment(account)}/statement", start=_instant(start), end=_instant(end))
        return Statement.model_validate_json(response.content)

    def statement_csv(self, account: str, start: date | None = None, end: date | None = None) -> str:
        """Read a statement as CSV."""
        path = f"accounts/{_segment(account)}/statement.csv"
        return self._api.get(path, start=_instant(start), end=_instant(end)).text

    def cases(self) -> list[Case]:
        """List the open cases."""
        return [Case.model_validate(item) for item in self._pages("cases")]

    def _pages(self, path: str) -> list[Any]:
        items: list[Any] = []
        while True:
            page = self._api.get(path, offset=len(items), limit=PAGE_MAX).json()
            items += page
            if len(page) < PAGE_MAX:
                return items


class MeteredCall:
    """The run of a `Client.meter` block.

    Attributes:
        id: the run's ID.
        has_usage: whether `report` was called.
    """

    def __init__(self, client: Client, run_id: str) -> None:
        self._client = client
        self.id = run_id
        self.has_usage = False

    def report(self, usage: object) -> Run:
        """Report the usage and close the run. After an error the run stays open, so the report can be repeated."""
        self.has_usage = True
        return self._client.close_run(self.id, usage)


def _segment(name: str) -> str:
    """An ID as one path segment. A server decodes %2F before routing, so quoting a slash is not enough."""
    if "/" in name or not name.strip("."):
        raise InvalidRequest("id: must not be empty, contain / or consist of dots")
    return quote(name, safe="")


def _instant(value: date | None) -> str | None:
    if value is None:
        return None
    return value.isoformat() if isinstance(value, datetime) else f"{value.isoformat()}T00:00:00Z"
