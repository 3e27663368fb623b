"""What has become of one job, as the console, Django's admin and `event show` tell it (TSK-08)."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple, cast
from uuid import UUID

from seapost.model.causes import AFTER_STEP, SNOOZED, TASK_CANCELLED, cause_of, has_failed
from seapost.model.deliveries import LEASED
from seapost.model.failure import Blame, Failure
from seapost.model.outcome import ErrorCode
from seapost.model.reference_labels import NO_RESULTS
from seapost.model.task_names import QUEUE_TYPE_PREFIX, GroupResult, task_name
from seapost.runtime.jobs.display import progress_text
from seapost.runtime.jobs.masking import shown_value
from seapost.store import job_facts
from seapost.store.inspection import summaries
from seapost.store.job_facts import Facts, JobState, Retirement
from seapost.store.status import AttemptRecord, EventRecord
from seapost.tasks import groups
from seapost.tasks.packing import unpacked

if TYPE_CHECKING:
    from seapost.runtime import Operator
    from seapost.runtime.databases import Session
    from seapost.runtime.operator.results import DeliveryDetails

FAILED_MEMBERS_MAX: Final = 10
_SINGLE_START: Final = Failure(Blame.EVENT, may_have_applied=True)  # an earlier attempt left a start record
STOPPING: Final = (
    "A resumable job ends after its present step, and a job in its own process is killed. Any other runs to its end, "
    "and may still succeed."
)
_STOPS: Final[Mapping[str | None, str]] = {AFTER_STEP: "paused", SNOOZED: "snoozed", TASK_CANCELLED: "cancelled"}
_ARCHIVED: Final = {"acknowledged": "succeeded", "cancelled": "cancelled", "retired": "retired"}
_CELERYS: Final = {
    "relayed": "It was published to Celery's broker. Celery has the outcome.",
    "finished": "Celery has the outcome. A run that asked for a retry, or had expired, also ends in this way.",
}
_WORKERS_CASES: Final = {
    "seapost.Retire": "The task retired itself.",
    "retire_after_seconds": "A worker retired it, because it was older than its queue's retire_after_seconds.",
    "periodic": "A worker retired it, because the next run of its schedule replaced it.",
}


class Relative(NamedTuple):
    """A related job: a failure task's job or the one that failed, a group's follow-up or member, or one in a limit."""

    event_id: UUID
    task: str | None
    state: str
    destination: str


class LimitWait(NamedTuple):
    """What a due job waits for. It shows no argument.

    Attributes:
        number: its task's limit; None if it waits for an earlier run of its schedule.
        running: up to 20 of the jobs that count against that.
    """

    number: int | None
    running: Sequence[Relative]

    @property
    def note(self) -> str:
        """As a sentence."""
        reason = f"its limit of {self.number:,} at once" if self.number else "an earlier run of its schedule"
        return f"It waits for {reason}, and uses no attempt."


@dataclass(frozen=True, slots=True, kw_only=True)
class JobReport:
    """The state and history of one job. Only `value` and `progress` are the application's data.

    Attributes:
        state: that of a `TaskResult`, or more exactly `interrupted` for `running`, `retired` for `failed`, and for
            Celery's tasks `finished` or `relayed` for `succeeded`.
        notes: sentences for a person on how it came to that state.
        outcomes: a word or two for each attempt, by its number.
        last_run: the outcome of the last attempt that started the task and has ended.
        group: that of which it is a member or the follow-up, unless retention has deleted a member.
        follow_up: that of its group, which may be the job itself.
        failed_members: the first few of its group.
        snoozes: how often it has raised `Snooze`.
        is_cancellable: an operator may cancel it now.
        waits_for_group: it is a follow-up, and no attempt can start yet.
        value, progress: the kept value and the last checkpoint as masked JSON, if the reader may see payloads.
    """

    task: str
    state: str
    notes: Sequence[str]
    outcomes: Mapping[int, str]
    last_run: str | None
    retirement: Retirement | None
    failure_jobs: Sequence[Relative]
    failure_of: Relative | None
    group: GroupResult | None
    follow_up: Relative | None
    failed_members: Sequence[Relative]
    snoozes: int
    is_cancellable: bool
    waits_for_group: bool
    limit_wait: LimitWait | None
    has_value: bool
    value: str | None
    has_progress: bool
    progress: str | None

    @property
    def is_retrying(self) -> bool:
        """Whether it waits because an attempt went wrong."""
        return self.state == "waiting" and self.last_run in {"failed", "interrupted"}

    @property
    def group_counts(self) -> str:
        """Its group's members by state, in words."""
        if self.group is None:
            return ""
        counts = ((getattr(self.group, one), one) for one in ("waiting", "running", "succeeded", "failed", "cancelled"))
        parts = ", ".join(f"{count:,} {state}" for count, state in counts if count)
        return f"{self.group.total:,} {'job' if self.group.total == 1 else 'jobs'}: {parts}".removesuffix(": ")


async def describe_job(
    operator: Operator, event: EventRecord, deliveries: Sequence[DeliveryDetails], *, may_read: bool
) -> JobReport | None:
    """None if the event is not a job, or had no route. `may_read`: the reader may see payloads."""
    if (task := task_name(event.event_type, event.aggregate_kind)) is None or not deliveries:
        return None
    delivery, attempts = deliveries[0].delivery, deliveries[0].attempts
    async with operator.readers.connection() as connection:
        stored = (await job_facts.states(connection, [event.event_id])).get(event.event_id)
        state = stored.state if stored else _ARCHIVED.get(delivery.status, "failed")
        facts = await job_facts.inspect(connection, event.event_id)
        checkpoint = (await job_facts.checkpoints(connection, [event.event_id])).get(event.event_id)
        retirement = await job_facts.retirement(connection, delivery) if state == "retired" else None
        failure_jobs, failure_of = await _relatives(connection, facts.hooks), await _failed_job_of(connection, event)
        group = groups.result_of(await job_facts.group_of(connection, event.event_id))
        follow_ups = await _relatives(connection, [group.id] if group else [])
        failed_members = await _relatives(connection, group.failed_ids[:FAILED_MEMBERS_MAX] if group else [])
        snoozes = await job_facts.snoozes(connection, event.event_id)
        is_cancellable = state in ("waiting", *LEASED) and await job_facts.is_cancellable(connection, event.event_id)
        found = await job_facts.limit_wait(connection, delivery) if state == "waiting" else None
        limit_wait = LimitWait(found[0], await _relatives(connection, found[1])) if found else None
    awaited = group.waiting + group.running if group and (group.id, state) == (event.event_id, "waiting") else 0
    outcomes = {one.attempt_number: _outcome(one, state) for one in attempts}
    runs = [(number, word) for number, word in outcomes.items() if word not in {"running", "waiting", "not started"}]
    notes = [
        _last_run_note(*runs[-1], state) if runs else None,
        f"It waits for its group. Members that have not ended: {awaited:,}." if awaited else None,
        limit_wait.note if limit_wait and not awaited else None,
        _CELERYS.get(state),
        f"Its value was not kept, because {facts.problem}." if state == "succeeded" and facts.problem else None,
        _ending(facts) if state in LEASED else None,
        retirement and _retired(retirement),
    ]
    hidden, value = operator.settings.display.masked_fields, facts.value if state == "succeeded" else None
    return JobReport(
        task=task,
        state=state,
        notes=[one for one in notes if one],
        outcomes=outcomes,
        last_run=runs[-1][1] if runs else None,
        retirement=retirement,
        failure_jobs=failure_jobs,
        failure_of=failure_of,
        group=group,
        follow_up=next(iter(follow_ups), None),
        failed_members=failed_members,
        snoozes=snoozes,
        is_cancellable=is_cancellable,
        waits_for_group=awaited > 0,
        limit_wait=limit_wait,
        has_value=value is not None,
        value=_value_text(event, value, hidden) if may_read and value else None,
        has_progress=checkpoint is not None,
        progress=progress_text(checkpoint, hidden) if may_read and checkpoint else None,
    )


def _value_text(event: EventRecord, stored: str, hidden: tuple[str, ...]) -> str:
    value = json.loads(stored)
    if event.event_type.startswith(QUEUE_TYPE_PREFIX):  # it is stored as an argument is
        value = cast("dict[str, object]", unpacked(value))["value"]
    return json.dumps(shown_value(value, hidden), indent=2, ensure_ascii=False)


async def job_states(operator: Operator, event_ids: Iterable[UUID]) -> dict[UUID, JobState]:
    """For a list: the states of those events that are jobs."""
    async with operator.readers.connection() as connection:
        return await job_facts.states(connection, [*event_ids])


async def _relatives(connection: Session, event_ids: list[UUID]) -> list[Relative]:
    if not event_ids:
        return []
    states = await job_facts.states(connection, event_ids)
    return [
        Relative(one.event_id, task_name(one.event_type, one.aggregate_kind), stored.state, stored.destination)
        for one in await summaries(connection, [*states])
        if (stored := states.get(one.event_id))
    ]


async def _failed_job_of(connection: Session, event: EventRecord) -> Relative | None:
    """The job for whose failure this event was enqueued as the failure task, if any.

    An application may give any event a causation ID, so the causing job must also list this event as its failure task.
    """
    cause = None
    with suppress(ValueError):
        cause = UUID(event.causation_id or "")
    if cause is None or event.event_id not in (await job_facts.inspect(connection, cause)).hooks:
        return None
    return next(iter(await _relatives(connection, [cause])), None)


def _outcome(attempt: AttemptRecord, state: str) -> str:
    code, reference = attempt.normalized_error_code, attempt.sanitized_error_ref
    if attempt.outcome is None:
        return "interrupted" if state == "interrupted" else "running"
    if code is None:
        return state if state in _CELERYS else "succeeded"
    if reference in _STOPS:
        return _STOPS[reference]
    failure = Failure.parse(attempt.failure)
    is_spent = reference is None or (reference, failure) == (NO_RESULTS, _SINGLE_START)
    if code == ErrorCode.POLICY_MAX_ATTEMPTS and is_spent:  # the claim only found the attempts used up
        return "not started"
    label = (cause_of(code, reference) or "").partition("-")[0]
    if label in {NO_RESULTS, ErrorCode.LEASE_EXPIRED} and code != ErrorCode.DEFERRED:
        return "interrupted"
    return "failed" if has_failed(code, reference, failure) else "waiting"


def _last_run_note(number: int, outcome: str, state: str) -> str | None:
    if (outcome, state) == ("paused", "waiting"):
        return "It paused after a step, and goes on from its checkpoint. That is no failure."
    if (outcome, state) == ("snoozed", "waiting"):
        return "It snoozed, and starts again later. That is no failure, and uses no attempt."
    if outcome != "interrupted":
        return None
    return (
        f"Attempt {number} was interrupted: its worker was killed or stopped, or lost its connection. "
        "The task may have done some or all of its work."
    )


def _ending(facts: Facts) -> str | None:
    if (facts.ended_by, facts.ended_case) == ("dispatcher", "task.cancel"):
        return f"It was cancelled. {STOPPING}"
    return facts.ended_by and f"No attempt follows this one. Retired by {facts.ended_by}: {facts.ended_case}"


def _retired(retirement: Retirement) -> str:
    if retirement.is_by_worker and retirement.case in _WORKERS_CASES:
        return _WORKERS_CASES[retirement.case]
    return f"Retired by {retirement.actor}: {retirement.case}"
