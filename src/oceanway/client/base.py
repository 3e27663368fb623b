"""What every group of client methods needs: a transport, and paging."""

from __future__ import annotations

from collections.abc import Callable

from oceanway.client.models import (
    PAGE_MAX,
)
from oceanway.client.operations import Operation, ResultT, get
from oceanway.client.transport import AsyncTransport, Transport


class ClientBase:
    """The base of `Client`'s method groups."""

    def __init__(self, api: Transport) -> None:
        self._api = api

    def _pages(self, page_at: Callable[[int], Operation[list[ResultT]]]) -> list[ResultT]:
        items: list[ResultT] = []
        while True:
            page = self._api.send(page_at(len(items)))
            items += page
            if len(page) < PAGE_MAX:
                return items


class AsyncClientBase:
    """The base of `AsyncClient`'s method groups."""

    def __init__(self, api: AsyncTransport) -> None:
        self._api = api

    async def _pages(self, page_at: Callable[[int], Operation[list[ResultT]]]) -> list[ResultT]:
        items: list[ResultT] = []
        while True:
            page = await self._api.send(page_at(len(items)))
            items += page
            if len(page) < PAGE_MAX:
                return items


def transport_of(client: AsyncClientBase) -> AsyncTransport:
    """For the requests of OceanWay's own plug-ins, which have no method."""
    return client._api  # noqa: SLF001  # pyright: ignore[reportPrivateUsage]


def send(client: ClientBase, operation: Operation[ResultT]) -> ResultT:
    """For the requests of OceanWay's own commands, which have no method."""
    return client._api.send(operation)  # noqa: SLF001  # pyright: ignore[reportPrivateUsage]


def list_all(client: ClientBase, path: str, page: type[list[ResultT]], **query: str | None) -> list[ResultT]:
    """Every page of a list that only OceanWay's own commands read."""
    return client._pages(lambda at: get(path, page, offset=at, limit=PAGE_MAX, **query))  # noqa: SLF001  # pyright: ignore[reportPrivateUsage]
