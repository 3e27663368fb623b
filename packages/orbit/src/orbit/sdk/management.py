"""The management clients for subscriptions, deliveries, manual retries and tasks (section 17).

The requests are defined in `subscriptions.py` and `task_management.py`; this module adds them to both clients.
"""

from collections.abc import AsyncIterator, Iterable, Iterator
from typing import Any

from orbit.sdk import subscriptions, task_management
from orbit.sdk.batches import reruns
from orbit.sdk.clients import AsyncHttpClient, HttpClient, async_operation, operation
from orbit.sdk.errors import OrbitApiError
from orbit.sdk.values import Delivery, Subscription, Task
from orbit.wire.administration import TaskSummary


class AsyncManagementClient(AsyncHttpClient):
    """Manages the subscriptions of one credential and the tasks of its application.

    Calls are retried up to `max_retries` times after connection errors, timeouts, 502, 503 and 504, with the same
    idempotency key and body. Pass your own key to retry safely across process restarts.

    Args:
        base_url: server URL. Must use `https` unless the host is a loopback address or `allow_http` is true.
        timeout: timeout in seconds for each network operation of a request.
        ca: a private certificate authority to trust.
    """

    create_subscription = async_operation(subscriptions.create_subscription)
    get_subscription = async_operation(subscriptions.get_subscription)
    list_subscriptions = async_operation(subscriptions.list_subscriptions)
    pause_subscription = async_operation(subscriptions.pause_subscription)
    resume_subscription = async_operation(subscriptions.resume_subscription)
    list_deliveries = async_operation(subscriptions.list_deliveries)
    get_delivery = async_operation(subscriptions.get_delivery)
    list_exhausted = async_operation(subscriptions.list_exhausted)
    retry_delivery = async_operation(subscriptions.retry_delivery)
    close_subscription = async_operation(subscriptions.close_subscription)
    rebind_subscription = async_operation(subscriptions.rebind_subscription)
    list_tasks = async_operation(task_management.list_tasks)
    get_task = async_operation(task_management.get_task)
    cancel_task = async_operation(task_management.cancel_task)
    resolve_task = async_operation(task_management.resolve_task)
    rerun_task = async_operation(task_management.rerun_task)

    async def rerun_tasks(self, tasks: Iterable[Task | TaskSummary], *, reason: str) -> list[Task | OrbitApiError]:
        """Rerun tasks unless they changed after they were read. Returns the task or the error for each, in order.

        If the call raises, some may have been queued; repeating it with the same arguments is safe.
        """
        return [outcome for call in reruns(tasks, reason) for outcome in await self.send(call)]

    def iter_tasks(self, **filters: Any) -> AsyncIterator[TaskSummary]:
        """Every task, page by page; `filters` are those of `list_tasks`."""
        return self.pages(task_management.list_tasks, **filters)

    def iter_subscriptions(self, **filters: Any) -> AsyncIterator[Subscription]:
        """Every subscription, page by page; `filters` are those of `list_subscriptions`."""
        return self.pages(subscriptions.list_subscriptions, **filters)

    def iter_deliveries(self, subscription_id: str, **filters: Any) -> AsyncIterator[Delivery]:
        """Every delivery, page by page; `filters` are those of `list_deliveries`."""
        return self.pages(subscriptions.list_deliveries, subscription_id, **filters)


class ManagementClient(HttpClient):
    """Synchronous version of `AsyncManagementClient`."""

    create_subscription = operation(subscriptions.create_subscription)
    get_subscription = operation(subscriptions.get_subscription)
    list_subscriptions = operation(subscriptions.list_subscriptions)
    pause_subscription = operation(subscriptions.pause_subscription)
    resume_subscription = operation(subscriptions.resume_subscription)
    list_deliveries = operation(subscriptions.list_deliveries)
    get_delivery = operation(subscriptions.get_delivery)
    list_exhausted = operation(subscriptions.list_exhausted)
    retry_delivery = operation(subscriptions.retry_delivery)
    close_subscription = operation(subscriptions.close_subscription)
    rebind_subscription = operation(subscriptions.rebind_subscription)
    list_tasks = operation(task_management.list_tasks)
    get_task = operation(task_management.get_task)
    cancel_task = operation(task_management.cancel_task)
    resolve_task = operation(task_management.resolve_task)
    rerun_task = operation(task_management.rerun_task)

    def rerun_tasks(self, tasks: Iterable[Task | TaskSummary], *, reason: str) -> list[Task | OrbitApiError]:
        """As `AsyncManagementClient.rerun_tasks`."""
        return [outcome for call in reruns(tasks, reason) for outcome in self.send(call)]

    def iter_tasks(self, **filters: Any) -> Iterator[TaskSummary]:
        """Every task, page by page; `filters` are those of `list_tasks`."""
        return self.pages(task_management.list_tasks, **filters)

    def iter_subscriptions(self, **filters: Any) -> Iterator[Subscription]:
        """Every subscription, page by page; `filters` are those of `list_subscriptions`."""
        return self.pages(subscriptions.list_subscriptions, **filters)

    def iter_deliveries(self, subscription_id: str, **filters: Any) -> Iterator[Delivery]:
        """Every delivery, page by page; `filters` are those of `list_deliveries`."""
        return self.pages(subscriptions.list_deliveries, subscription_id, **filters)
