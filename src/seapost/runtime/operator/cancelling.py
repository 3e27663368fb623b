"""Cancel, as the console and Django's admin offer it for one job: what it would do, and what it has done (TSK-41)."""

from uuid import UUID

from seapost.model.errors import UnknownEvent
from seapost.runtime.databases import acting
from seapost.runtime.jobs.report import STOPPING, JobReport, describe_job, job_states
from seapost.runtime.operator.client import Operator
from seapost.store import job_facts


async def preview(operator: Operator, event_id: UUID) -> tuple[JobReport, str]:
    """The job, and what cancelling it would do or why that cannot be done. Raises `UnknownEvent`."""
    found = await operator.event(event_id)
    deliveries = [await operator.delivery(event_id, one.destination) for one in found.deliveries]
    if (job := await describe_job(operator, found.event, deliveries, may_read=False)) is None:
        raise UnknownEvent(f"The event {event_id} is no job of a task.")
    if not job.is_cancellable:
        return job, f"This job cannot be cancelled here now. Its state is {job.state}."
    effect = f"It is running. {STOPPING}" if job.state == "running" else "It will not start again."
    return job, f"{effect} No retry or failure task follows, and a cancelled job cannot be retried."


async def cancel(operator: Operator, event_id: UUID) -> tuple[str, bool]:
    """Return what has become of the job, and whether that is what the user asked for. Raises `UnknownEvent`."""
    if (before := (await job_states(operator, [event_id])).get(event_id)) is None:
        raise UnknownEvent(f"There is no job {event_id} in this database.")
    async with acting(operator.settings.database) as connection:
        is_accepted = await job_facts.cancel(connection, event_id, before.destination, actor=operator.actor)
    if not is_accepted:
        return "The job was not cancelled, because it had already ended.", False
    return "The cancellation was accepted. The job does not start again.", True
