"""`resume` and `step` for resumable tasks, and `progress` and `cancel` for the code that has enqueued a job.

They import their modules late, so that a project that does not use them does not load those.
"""
# pyright: basic
# Django has no types of its own.
# ruff: noqa: PLC0415

import json
from contextlib import AbstractContextManager
from typing import Any
from uuid import UUID

from asgiref.sync import sync_to_async

from seapost.django._queues.stored import value_of
from seapost.django._tasks.options import OPTIONS_OF, has_seapost
from seapost.django._tasks.packages import Task
from seapost.model.task_names import DESTINATION_PREFIX, kind_of
from seapost.tasks.calls import stored_name


def resume[CheckpointT](start: CheckpointT, /) -> CheckpointT:
    """Return the checkpoint of the job's last committed step, or `start` if it has none.

    Call it once in a resumable task, before the first step.
    """
    from seapost.django._tasks import steps

    run, session = steps.running()
    steps.require_models(run)
    return run.resume(session, start)


def step(place: object, /) -> AbstractContextManager[None]:
    """Open one step of a resumable task: an `atomic` block that also stores the job's new checkpoint.

    `place` is that checkpoint, which `resume` returns in a later attempt. It can be any JSON value but None. The job
    stops after the commit if it was cancelled or its worker is stopping. After a timeout, it stops before the next
    step.
    """
    from seapost.django._tasks import steps

    run, session = steps.running()
    return run.step(session, place)


def progress(task: Task, result_id: UUID | str, /) -> Any:  # noqa: ANN401 - JSON
    """Return the checkpoint of a job's last committed step, for example to show a progress bar.

    It is None before the first step, for an unknown ID, and with other backends.
    """
    from seapost.tasks.results import progress_of, reading

    answers = (value_of(reading(result_id, *one)) for one in _queues(task))
    return next((progress_of(json.loads(one)) for one in answers if one), None)


async def aprogress(task: Task, result_id: UUID | str, /) -> Any:  # noqa: ANN401 - JSON
    """The same as `progress`, in a coroutine."""
    return await sync_to_async(progress)(task, result_id)


def cancel(task: Task, result_id: UUID | str, /) -> bool:
    """Cancel a job, in the open transaction if there is one. A running job needs `process` or `resumable`.

    Returns False if the job has succeeded or failed, is running without either option, is unknown, or belongs to
    another backend. A cancelled job's result becomes `FAILED`. True does not guarantee that a running job stops: one
    that is past its last step still succeeds, so read its result. A running job keeps its unique key until it ends.
    """
    from seapost.tasks.results import cancelling

    is_stoppable = bool((own := OPTIONS_OF.get(task.func)) and (own.resumed or own.has_process))
    return any(value_of(cancelling(result_id, *one, is_stoppable=is_stoppable)) for one in _queues(task))


async def acancel(task: Task, result_id: UUID | str, /) -> bool:
    """The same as `cancel`, in a coroutine."""
    return await sync_to_async(cancel)(task, result_id)


def _queues(task: Task) -> list[tuple[str, str]]:
    """The destination and aggregate kind for each queue that may have the job, since `using` can choose any."""
    queues = dict.fromkeys([task.queue_name, *task.get_backend().queues]) if has_seapost(task) else ()
    return [(DESTINATION_PREFIX + stored_name(task.backend, one), kind_of(task.module_path)) for one in queues]
