"""Checks and builds the job of a failure task (`on_failure`), for a `Queue` and for Django (TSK-06).

When a job fails permanently, a job of its failure task is enqueued with the arguments that both tasks have.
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

    The failed job's ID becomes the new one's `causation_id`.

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
