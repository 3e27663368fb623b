"""Clients for task producers and workers (section 17)."""

import os
import socket
from collections.abc import Iterable

from orbit.sdk import tasks
from orbit.sdk.addresses import CertificateAuthority
from orbit.sdk.batches import NewTask, TaskResult, confirmations, submissions
from orbit.sdk.clients import AsyncHttpClient, HttpClient, async_operation, operation
from orbit.sdk.errors import OrbitApiError
from orbit.sdk.requests import RETRIES_MAX
from orbit.sdk.values import Receipt, Task, TaskClaim


def worker_name(given: str | None) -> str:
    """The name to record on attempts."""
    return f"{socket.gethostname()[:100]}-{os.getpid()}" if given is None else given


class AsyncTaskClient(AsyncHttpClient):
    """Submits tasks, claims them and confirms their results. To run functions for tasks, use `TaskRunner`.

    Args:
        worker_id: worker name recorded on each attempt; by default the host name and process ID.
        timeout: timeout in seconds for each network operation of a request.
        ca: PEM file of a private certificate authority, or an `ssl.SSLContext`.
        allow_http: permit an unencrypted `http://` URL of another host, on a trusted network.
    """

    def __init__(
        self,
        base_url: str,
        token: str,
        *,
        worker_id: str | None = None,
        timeout: float = 10.0,
        max_retries: int = RETRIES_MAX,
        ca: CertificateAuthority = None,
        allow_http: bool = False,
    ) -> None:
        super().__init__(base_url, token, timeout=timeout, max_retries=max_retries, ca=ca, allow_http=allow_http)
        self._worker_id = worker_id

    submit = async_operation(tasks.submit)
    heartbeat = async_operation(tasks.heartbeat)
    confirm = async_operation(tasks.confirm)

    async def claim(self, queue: str, *, max: int = 1) -> list[TaskClaim]:  # noqa: A002 - part of the interface
        """Claim up to `max` (1 to 64) ready tasks from a queue. Each claim includes the secret needed to confirm it."""
        return await self.send(tasks.claim_tasks(queue, worker_name(self._worker_id), max))

    async def submit_many(self, items: Iterable[NewTask]) -> list[Task | OrbitApiError]:
        """Submit tasks in batches. Returns the task or the error for each item, in order.

        If the call raises, earlier batches may have been committed; repeating it with the same items is safe.
        """
        return [outcome for call in submissions(items) for outcome in await self.send(call)]

    async def confirm_many(self, items: Iterable[TaskResult]) -> list[Receipt | OrbitApiError]:
        """Confirm results in batches. Returns the receipt or the error for each item, in order; safe to repeat."""
        return [outcome for call in confirmations(items) for outcome in await self.send(call)]


class TaskClient(HttpClient):
    """Synchronous version of `AsyncTaskClient`."""

    def __init__(
        self,
        base_url: str,
        token: str,
        *,
        worker_id: str | None = None,
        timeout: float = 10.0,
        max_retries: int = RETRIES_MAX,
        ca: CertificateAuthority = None,
        allow_http: bool = False,
    ) -> None:
        super().__init__(base_url, token, timeout=timeout, max_retries=max_retries, ca=ca, allow_http=allow_http)
        self._worker_id = worker_id

    submit = operation(tasks.submit)
    heartbeat = operation(tasks.heartbeat)
    confirm = operation(tasks.confirm)

    def claim(self, queue: str, *, max: int = 1) -> list[TaskClaim]:  # noqa: A002 - part of the interface
        """Claim up to `max` (1 to 64) ready tasks from a queue. Each claim includes the secret needed to confirm it."""
        return self.send(tasks.claim_tasks(queue, worker_name(self._worker_id), max))

    def submit_many(self, items: Iterable[NewTask]) -> list[Task | OrbitApiError]:
        """As `AsyncTaskClient.submit_many`."""
        return [outcome for call in submissions(items) for outcome in self.send(call)]

    def confirm_many(self, items: Iterable[TaskResult]) -> list[Receipt | OrbitApiError]:
        """As `AsyncTaskClient.confirm_many`."""
        return [outcome for call in confirmations(items) for outcome in self.send(call)]
