"""The client for asyncio, with the methods of `Client`."""

from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager
from functools import partial
from typing import Self
from uuid import uuid4

from oceanway.client import operations
from oceanway.client.accounts import AsyncAccountMethods
from oceanway.client.async_calls import AsyncMeteredCall, Block
from oceanway.client.base import async_operation
from oceanway.client.limits import AsyncLimitMethods
from oceanway.client.operations import Amount
from oceanway.client.payments import AsyncPaymentMethods
from oceanway.client.prices import AsyncPriceMethods
from oceanway.client.records import AsyncRecordMethods
from oceanway.client.transport import AsyncTransport


class AsyncClient(AsyncAccountMethods, AsyncPaymentMethods, AsyncLimitMethods, AsyncPriceMethods, AsyncRecordMethods):
    """A client for asyncio, in any number of event loops. Use it as an async context manager to close its connections.

    The arguments and methods are those of `Client`.
    """

    def __init__(
        self, url: str | None = None, key: str | None = None, *, timeout_seconds: float = 30, retry_seconds: float = 30
    ) -> None:
        super().__init__(AsyncTransport(url, key, timeout_seconds=timeout_seconds, retry_seconds=retry_seconds))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_exception: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Wait for the reports of this event loop's cancelled tasks, and close its connections."""
        await self._api.close()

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
    ) -> AbstractAsyncContextManager[AsyncMeteredCall]:
        """Admit a run for the block, as `Client.meter` does. The run is closed even if the task is cancelled."""
        run_id = str(uuid4()) if run_id is None else run_id
        admit = partial(
            self.admit,
            account,
            price_book,
            reserve=reserve,
            estimate=estimate,
            run_id=run_id,
            version=version,
            expires_in_seconds=expires_in_seconds,
            own_run=own_run,
            tags=tags,
        )
        return Block(self._api, admit, self.report, self.close_run, run_id)

    admit = async_operation(operations.admit)
    report = async_operation(operations.report)
    correct = async_operation(operations.correct)
    close_run = async_operation(operations.close_run)
    run = async_operation(operations.run)
    runs = async_operation(operations.runs)
    list_runs = async_operation(operations.list_runs)
    totals = async_operation(operations.totals)
    bill = async_operation(operations.bill)
