"""What the failure hooks of a `Queue` and of Django share (TSK-06)."""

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
    """Raise `InvalidSetting` unless each parameter of the hook would get the task's value, or its own default."""
    for name, own in taken.items():
        if (theirs := given.get(name)) is None and own.default is Parameter.empty:
            raise InvalidSetting(f"on_failure: {failure_task} takes `{name}`, which {task} does not.")
        if theirs and theirs.default not in (Parameter.empty, own.default):
            raise InvalidSetting(f"on_failure: `{name}` of {failure_task} needs the default that {task} has.")


def failure_job_from(build: Callable[[Envelope, int], Event], priority: int | None) -> Callable[[bytes], bytes]:
    """A `TaskPolicy.hook`. The failed call's ID becomes the hook's `causation_id`.

    Args:
        build: makes the hook's call from the failed one and a priority.
        priority: the hook's own. Without one, it gets that of the failed call.
    """

    def envelope_of(envelope: bytes) -> bytes:
        failed = read_envelope(envelope)
        job = build(failed, priority_of(failed.event_type, failed.payload) if priority is None else priority)
        correlation = replace(failed.correlation, causation_id=str(failed.event_id))
        return prepare(job, tenant=failed.tenant, correlation=correlation).envelope

    return envelope_of
