"""One method per operation of the API."""

from collections.abc import Generator, Mapping
from contextlib import contextmanager, suppress
from typing import Self
from uuid import UUID, uuid4

from oceanway.client import calls, operations
from oceanway.client.accounts import AccountMethods
from oceanway.client.base import operation
from oceanway.client.errors import ApiError, Conflict, InvalidRequest
from oceanway.client.limits import LimitMethods
from oceanway.client.operations import Amount
from oceanway.client.payments import PaymentMethods
from oceanway.client.prices import PriceMethods
from oceanway.client.records import RecordMethods
from oceanway.client.transport import Transport
from oceanway.wire import (
    Run,
)


class Client(AccountMethods, LimitMethods, PaymentMethods, PriceMethods, RecordMethods):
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
        super().__init__(Transport(url, key, timeout_seconds=timeout_seconds, retry_seconds=retry_seconds))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the connections."""
        self._api.close()

    @contextmanager
    def meter(
        self,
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
    ) -> Generator[MeteredCall]:
        """Admit a run for the block, which must call `report`.

        However the block ends, the run is closed, with the last accepted report if there is one. It goes to review
        if its report was refused, or if it expires or the block raises without a report.

        Raises:
            InsufficientFunds: the block did not run.
            Conflict: `run_id` names a run that is billed, or a closed one with `own_run`. The block did not run.
            InvalidRequest: the block ended without a report. The reservation is released.
        """
        attempt_id = uuid4()
        run = self.admit(
            account,
            price_book,
            reserve=reserve,
            estimate=estimate,
            run_id=run_id,
            version=version,
            expires_in_seconds=expires_in_seconds,
            own_run=own_run,
            tags=tags,
            attempt_id=attempt_id,
        )
        call = MeteredCall(self, run.id, attempt_id)
        calls.require_open(run)
        try:
            yield call
        except BaseException as error:
            calls.note_exit(call, error)
            try:
                self._abandon(call)
            except ApiError as failure:
                calls.note_not_closed(error, call, failure)
            raise
        if not self._abandon(call):
            calls.require_report(call)

    def _abandon(self, call: calls.CallState) -> bool:
        """Close a run that the block has left open, and return whether it has usage."""
        with calls.ending(call):
            if call.needs_closing:
                if call.refusal:
                    with suppress(InvalidRequest, Conflict):  # it has an accepted report, or has failed
                        self._api.send(operations.review(call, *call.refusal))
                        return False
                try:
                    self.close_run(call.id, attempt_id=call.attempt_id)
                except InvalidRequest, Conflict:  # it has no report, or has failed or expired
                    if call.interruption:
                        with suppress(Conflict):  # it has failed
                            self._api.send(operations.unanswered(call, call.interruption))
                    else:
                        self.close_run(call.id, outcome="failed", attempt_id=call.attempt_id)
                    return False
        return True

    admit = operation(operations.admit)
    report = operation(operations.report)
    correct = operation(operations.correct)
    close_run = operation(operations.close_run)
    run = operation(operations.run)
    runs = operation(operations.runs)
    list_runs = operation(operations.list_runs)
    totals = operation(operations.totals)
    bill = operation(operations.bill)


class MeteredCall(calls.CallState):
    """The run of a `Client.meter` block.

    Attributes:
        id: the run's ID.
        has_usage: whether a final report was sent.
    """

    def __init__(self, client: Client, run_id: str, attempt_id: UUID | None = None) -> None:
        super().__init__(run_id, attempt_id)
        self._client = client

    def report(self, usage: object, *, interim: bool = False) -> Run:
        """Report the usage, close the run and return its bill. After an error, the block can report again.

        With `interim` it is the usage so far: the run stays open, and a later report replaces this one.
        """
        with calls.keeping_refusal(self, usage, is_interim=interim):
            if interim:
                return self._client.report(self.id, usage, interim=True, attempt_id=self.attempt_id)
            with calls.reporting(self):
                return self._client.close_run(self.id, usage, attempt_id=self.attempt_id)
