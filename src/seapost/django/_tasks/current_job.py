"""What a resumable task calls, and what a view may ask about a call. Only their use loads the code of steps."""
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


def resume[PlaceT](start: PlaceT, /) -> PlaceT:
    """In a resumable task, once and before its steps: the place of its last committed step, or else `start`."""
    from seapost.django._tasks import steps

    run, session = steps.running()
    steps.require_models(run)
    return run.resume(session, start)


def step(place: object, /) -> AbstractContextManager[None]:
    """An `atomic` block that commits together with `place`: the JSON, not None, that `resume` returns afterwards.

    The task stops after the commit if its worker is stopping or it is cancelled, and before a step if it timed out.
    """
    from seapost.django._tasks import steps

    run, session = steps.running()
    return run.step(session, place)


def progress(task: Task, result_id: UUID | str, /) -> Any:  # noqa: ANN401 - JSON
    """The place of a call's last committed step. None before the first, for an unknown ID, and with other backends."""
    from seapost.tasks.results import progress_of, reading

    answers = (value_of(reading(result_id, *one)) for one in _queues(task))
    return next((progress_of(json.loads(one)) for one in answers if one), None)


async def aprogress(task: Task, result_id: UUID | str, /) -> Any:  # noqa: ANN401 - JSON
    """The same as `progress`, in a coroutine."""
    return await sync_to_async(progress)(task, result_id)


def cancel(task: Task, result_id: UUID | str, /) -> bool:
    """Cancel a call, in the open transaction if there is one. A running one needs `process` or `resumable`.

    False if the call has succeeded or failed, runs without either option, is unknown, or has another backend. True
    does not promise the end: a running call that is past its last step still succeeds, so read its result, which
    otherwise becomes `FAILED`. A running call keeps its unique key until it ends.
    """
    from seapost.tasks.results import cancelling

    is_stoppable = bool((own := OPTIONS_OF.get(task.func)) and (own.resumed or own.has_process))
    return any(value_of(cancelling(result_id, *one, is_resumable=is_stoppable)) for one in _queues(task))


async def acancel(task: Task, result_id: UUID | str, /) -> bool:
    """The same as `cancel`, in a coroutine."""
    return await sync_to_async(cancel)(task, result_id)


def _queues(task: Task) -> list[tuple[str, str]]:
    """Each destination to which `using` may have sent a call, the task's own first, with the kind of its calls."""
    queues = dict.fromkeys([task.queue_name, *task.get_backend().queues]) if has_seapost(task) else ()
    return [(DESTINATION_PREFIX + stored_name(task.backend, one), kind_of(task.module_path)) for one in queues]
