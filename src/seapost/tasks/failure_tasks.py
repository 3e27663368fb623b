"""Checks and builds the job of a failure task (`on_failure`), for a `Queue` and for Django (TSK-06).

When a job fails permanently, a job of its failure task is enqueued with the arguments that both tasks have. For
example, if `charge(order_id, amount)` has `on_failure=alert`, then `alert(order_id)` gets the failed job's `order_id`.

`require_among` checks the two signatures when the task is declared. `failure_job_from` returns the function that the
dispatcher calls when it settles the failed job (`dispatcher/settle.py`). The dispatcher knows a job only as its
envelope, the stored JSON of its event, so that function takes and returns one.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from inspect import Parameter

from seapost.contracts.envelope import Envelope
from seapost.contracts.envelope_reader import read_envelope
from seapost.contracts.events import Event
from seapost.model.errors import InvalidSetting
from seapost.model.task_names import priority_of
from seapost.outbox.append import prepare


def require_among(failure_task: str, taken: Mapping[str, Parameter], task: str, given: Mapping[str, Parameter]) -> None:
    """Raise `InvalidSetting` unless each parameter of the failure task would get the right value.

    Args:
        taken: the failure task's parameters. Each needs a default, unless the failing task has it too.
        given: the failing task's parameters. A job does not store defaults, so both tasks need the same one.
    """
    for name, own in taken.items():
        if (theirs := given.get(name)) is None and own.default is Parameter.empty:
            raise InvalidSetting(f"on_failure: {failure_task} takes `{name}`, which {task} does not.")
        if theirs and theirs.default not in (Parameter.empty, own.default):
            raise InvalidSetting(f"on_failure: `{name}` of {failure_task} needs the default that {task} has.")


def failure_job_from(build: Callable[[Envelope, int], Event], priority: int | None) -> Callable[[bytes], bytes]:
    """Return a `TaskPolicy.failure_job`, which makes the failure job's envelope from that of the failed job.

    The new job keeps the failed one's tenant and request ID, and names it as its cause, in `causation_id`.

    Args:
        build: makes the failure job's event from the failed job and a priority.
        priority: the failure task's own. With None, it gets that of the failed job.
    """

    def envelope_of(envelope: bytes) -> bytes:
        failed = read_envelope(envelope)
        job = build(failed, priority_of(failed.event_type, failed.payload) if priority is None else priority)
        correlation = replace(failed.correlation, causation_id=str(failed.event_id))
        return prepare(job, tenant=failed.tenant, correlation=correlation).envelope

    return envelope_of
