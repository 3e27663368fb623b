"""Makes `received()` work in a task that another backend runs, such as a test's Immediate backend (DJG-07)."""
# pyright: basic
# Django has no types of its own.

from dataclasses import dataclass
from datetime import UTC, datetime
from uuid import NAMESPACE_OID, uuid5

from seapost.contracts.envelope import SINGLE_TENANT, Aggregate, Correlation
from seapost.django._tasks.packages import TaskResult, in_use, path_of
from seapost.inbox.effects.caller import Caller
from seapost.inbox.handlers.metadata import RUNNING, Received, RunningJob
from seapost.model.task_names import DESTINATION_PREFIX
from seapost.tasks.calls import queue_event, stored_name, task_event


@dataclass(slots=True)
class _OtherJob:
    """A `RunningJob`. The Immediate backend runs it inside the `outer` job that enqueues it."""

    result: TaskResult
    outer: RunningJob | None
    caller: Caller | None = None
    has_checkpoint: bool = False

    @property
    def received(self) -> Received:
        result, task = self.result, self.result.task
        queue = stored_name(task.backend, task.queue_name)
        event, event_id = task_event(queue_event(queue), path_of(task)), uuid5(NAMESPACE_OID, str(result.id))
        return Received(
            event_id=event_id,
            event_type=event.event_type,
            schema_version=event.event_schema_version,
            producer=task.backend,
            aggregate=Aggregate(event.aggregate_kind, str(event_id), 1),
            tenant=SINGLE_TENANT,
            correlation=Correlation(str(event_id)),
            occurred_at=(result.enqueued_at or datetime.now(UTC)).astimezone(UTC),
            attempt_number=result.attempts,
            consumer=DESTINATION_PREFIX + queue,
            is_last_attempt=True,
        )


def follow_other_backends() -> None:
    """Every backend sends these two signals in the context of the task."""
    for package in in_use():
        package.signals.task_started.connect(_started)
        package.signals.task_finished.connect(_finished)


def _started(sender: type, task_result: TaskResult, **_: object) -> None:
    if not getattr(sender, "applies_options", False):
        RUNNING.set(_OtherJob(task_result, RUNNING.get()))


def _finished(task_result: TaskResult, **_: object) -> None:
    if isinstance(job := RUNNING.get(), _OtherJob) and job.result.id == task_result.id:
        RUNNING.set(job.outer)
