"""Synchronous and asynchronous Orbit clients for managing subscriptions, consuming results and running tasks.

Delivery is at least once: commit each event to your own inbox before acknowledging it. `EventConsumer` acknowledges
automatically after your handler returns. The SDK depends on httpx2, websockets and pydantic, and does not import the
server.
"""

from orbit.model.exact_json import RawJson, RawNumber
from orbit.sdk.batches import NewTask, TaskResult
from orbit.sdk.connection import AsyncEventConnection, EventConnection
from orbit.sdk.consumer import AsyncEventConsumer, EventConsumer
from orbit.sdk.errors import (
    Conflict,
    ConnectionClosed,
    DeliveryLeaseLost,
    Forbidden,
    HistoryExpired,
    NotFound,
    OrbitApiError,
    OrbitSdkError,
    Unauthenticated,
    Unreachable,
    ValidationFailed,
)
from orbit.sdk.management import AsyncManagementClient, ManagementClient
from orbit.sdk.outcomes import TaskCancelled, TaskFailed
from orbit.sdk.runner import TaskRunner
from orbit.sdk.values import (
    AckResult,
    Category,
    ConsumerStats,
    Delivery,
    Page,
    Proof,
    Receipt,
    ReceivedEvent,
    Subscription,
    Task,
    TaskClaim,
)
from orbit.sdk.worker import AsyncTaskClient, TaskClient
from orbit.wire.administration import TaskDetails, TaskSummary

__all__ = [
    "AckResult",
    "AsyncEventConnection",
    "AsyncEventConsumer",
    "AsyncManagementClient",
    "AsyncTaskClient",
    "Category",
    "Conflict",
    "ConnectionClosed",
    "ConsumerStats",
    "Delivery",
    "DeliveryLeaseLost",
    "EventConnection",
    "EventConsumer",
    "Forbidden",
    "HistoryExpired",
    "ManagementClient",
    "NewTask",
    "NotFound",
    "OrbitApiError",
    "OrbitSdkError",
    "Page",
    "Proof",
    "RawJson",
    "RawNumber",
    "Receipt",
    "ReceivedEvent",
    "Subscription",
    "Task",
    "TaskCancelled",
    "TaskClaim",
    "TaskClient",
    "TaskDetails",
    "TaskFailed",
    "TaskResult",
    "TaskRunner",
    "TaskSummary",
    "Unauthenticated",
    "Unreachable",
    "ValidationFailed",
]
