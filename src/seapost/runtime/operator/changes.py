"""Retry and Retire, as the console and Django's admin offer them: a preview, the change, and what to say about it."""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import Final, NamedTuple
from uuid import UUID, uuid4

from seapost.model.causes import SNOOZED, in_words
from seapost.model.deliveries import LEASED, STATES, WAITING, DeliveryFilter, DeliverySummary
from seapost.model.errors import InvalidSetting
from seapost.model.redelivery import LEFT_OUT_BY_RULE, JobKind, Selection, left_out_lines
from seapost.model.task_names import task_name
from seapost.runtime.jobs.display import shortened
from seapost.runtime.jobs.search import InThread, find, read_jobs, unsearched_note
from seapost.runtime.operator.brief_jobs import run_briefly
from seapost.runtime.operator.celery_retries import retries_among, successors
from seapost.runtime.operator.client import Operator
from seapost.runtime.operator.deliveries import SELECTION_MAX, cursor_before
from seapost.store import redelivery as store
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

ACTIONS: Final = {"retry": ("retrying", "quarantined"), "retire": STATES}
SELECT_SECONDS: Final = 10.0
WORK_SECONDS: Final = 8.0
TICKED_MAX: Final = 1_000
EXAMPLES_MAX: Final = 3
REASON_LENGTH_MAX: Final = 200
ROUNDS_MAX: Final = 4
_UNCHANGED: Final = {
    "retired": "already retired",
    "cancelled": "already cancelled",
    "acknowledged": "already finished",
    "queued": "already queued or running",
    "quarantined": "quarantined since the preview",
}
_INCLUDED: Final = "This includes {:,} that are not failing, but only waiting to start."
_SPARED: Final = (
    "Left out: {:,} that are only waiting to start. This takes what has failed or is running. "
    "To retire the others, first filter the list to Waiting."
)
_log = get_logger("seapost.console")

EventIds = Mapping[str, Sequence[UUID]]
"""By destination."""


class Group(NamedTuple):
    """A row of a preview. `examples` are the arguments of its first jobs."""

    name: str | None
    state: str
    cause: str | None
    size: int
    examples: list[str]


@dataclass(slots=True)
class Preview:
    """What an action would change.

    Attributes:
        total: `event_ids`, less those that a rule leaves out.
        has_job: a redelivery job is needed, which may need an approval.
        next: the cursor of further matches.
        overrides_key: it retries a job whose unique key a later job has taken, and warns of that.
    """

    as_of: datetime
    event_ids: EventIds
    groups: list[Group]
    total: int
    next: str | None = None
    has_job: bool = False
    overrides_key: bool = False
    warnings: list[str] = field(default_factory=list[str])


@dataclass(frozen=True, slots=True)
class Change:
    """One action of one user.

    Attributes:
        is_single: one row was selected, so it is retried even if a later job has taken its unique key. For `apply`,
            pass the preview's `overrides_key`, so that this never happens without a warning.
        may_read: the user may see arguments.
    """

    operator: Operator
    action: str
    is_single: bool = False
    may_read: bool = False
    in_thread: InThread = asyncio.to_thread

    def __post_init__(self) -> None:
        if self.action not in ACTIONS:
            raise InvalidSetting(f"action: must be one of {', '.join(ACTIONS)}.")

    async def of_matches(
        self, where: DeliveryFilter, text: str = "", cursor: str | None = None, *, spares_healthy: bool = False
    ) -> Preview:
        """Preview up to 10,000 matches. A retrying delivery is retired even if it is running at this moment.

        Args:
            spares_healthy: leave out the waiting deliveries that have not failed.
        """
        states = [one for one in where.states if one in ACTIONS[self.action]]
        extra = [one for one in LEASED if self.action == "retire" and "retrying" in states and one not in states]
        where = replace(where, states=states + extra)
        found = await find(
            self.operator, where, text, cursor, may_read=bool(text), limit=SELECTION_MAX, seconds=SELECT_SECONDS
        )
        items = [one for one in found.items if one.state not in extra or one.cause]
        waiting = [one for one in items if one.state in WAITING and one.cause in (None, SNOOZED)]
        retries = await retries_among(self.operator, [one.event_id for one in waiting])
        healthy = {(one.destination, one.event_id) for one in waiting if one.event_id not in retries}
        spared = healthy if spares_healthy else ()
        preview = await self._preview([one for one in items if (one.destination, one.event_id) not in spared])
        preview.next = found.next
        if healthy:
            preview.warnings.append((_SPARED if spares_healthy else _INCLUDED).format(len(healthy)))
        preview.warnings += [unsearched_note(found.unsearched)] if found.unsearched else []
        return preview

    async def of_ticked(self, ticked: EventIds) -> Preview:
        """Preview these deliveries, whatever list they were ticked in."""
        if sum(map(len, ticked.values())) > TICKED_MAX:
            raise InvalidSetting(f"Select at most {TICKED_MAX:,} rows.")
        items, left_out = list[DeliverySummary](), Counter[str]()
        for destination, event_ids in ticked.items():
            where, missing = DeliveryFilter(destination=destination, states=ACTIONS[self.action]), list[UUID]()
            for event_id in dict.fromkeys(event_ids):
                cursor = cursor_before(event_id, destination)
                page = await self.operator.deliveries(where, limit=1, cursor=cursor, search_seconds=0)
                found = [one for one in page.items if one.event_id == event_id]
                items += found
                missing += [] if found else [event_id]
            left_out.update((await self._states(destination, missing)).values())
        preview = await self._preview(items)
        preview.warnings += [f"Left out: {line}" for line in _unchanged(left_out)]
        return preview

    async def _preview(self, items: Sequence[DeliverySummary]) -> Preview:
        async with self.operator.readers.connection() as connection:
            preview = Preview(
                await store.now(connection), _by_destination(items), await self._groups(items), len(items)
            )
        for_job = [one for one in items if self.action == "retire" or one.state == "quarantined"]
        for destination, event_ids in _by_destination(for_job).items():
            job = await self.operator.redelivery.preview(self._kind, self._selection(destination, event_ids, None))
            preview.total -= len(event_ids) - job.total
            preview.has_job = True
            preview.overrides_key = self.action == "retry" and bool(job.warnings)
            preview.warnings += [*job.warnings, *left_out_lines(job.skipped)]
            preview.warnings += [
                f"{one.count:,} left out: {why.replace('_', ' ')}." for why, one in job.problems.items()
            ]
            if job.unanswered:
                preview.warnings.append(_in_doubt(job.unanswered.count))
        return preview

    async def _groups(self, items: Sequence[DeliverySummary]) -> list[Group]:
        alike = defaultdict[tuple[str | None, str, str | None], list[DeliverySummary]](list)
        for one in items:
            name = task_name(one.event_type, one.key) or one.event_type
            alike[name, one.state, in_words(one.cause, one.error_code)].append(one)
        examples = [one for group in alike.values() for one in group[:EXAMPLES_MAX]] if self.may_read else []
        if jobs := await read_jobs(self.operator, examples, self.in_thread):
            _log.info(LogEvent.PAYLOAD_VIEWED, actor=self.operator.actor, event_ids=sorted(jobs))
        texts = {event_id: text for event_id, job in jobs.items() if (text := shortened(job.arguments))}
        groups = [
            Group(*key, len(group), [texts[one.event_id] for one in group[:EXAMPLES_MAX] if one.event_id in texts])
            for key, group in alike.items()
        ]
        return sorted(groups, key=lambda one: -one.size)

    async def apply(
        self,
        destination: str,
        event_ids: Sequence[UUID],
        *,
        as_of: datetime | None,
        case: str,
        origin: str,
        authorization: UUID | None = None,
    ) -> tuple[str, bool]:
        """Change these deliveries for a few seconds. Return what became of each, and whether all is as the user asked.

        Args:
            as_of: the time of the preview, if there was one.
            origin: `admin` or `console`.
        """
        if not 1 <= len(case.strip()) <= REASON_LENGTH_MAX:
            raise InvalidSetting(f"reason: must be 1 to {REASON_LENGTH_MAX} characters and not blank.")
        run = partial(self._run, destination, keys=[], case=case, origin=origin, authorization=authorization)
        answer = await run(event_ids := [*dict.fromkeys(event_ids)], as_of)
        # Celery's retries since the preview are new jobs. An approval does not cover them.
        for _ in range(ROUNDS_MAX if self.action == "retire" and not authorization else 0):
            states = await self._states(destination, event_ids)
            finished = [one for one in event_ids if states[one] == "acknowledged"]
            if not (later := await successors(self.operator, destination, finished)):
                break
            event_ids = [*dict.fromkeys(later.get(one, one) for one in event_ids)]
            answer = await run(event_ids, None)
        return answer

    async def _run(
        self,
        destination: str,
        event_ids: list[UUID],
        as_of: datetime | None,
        *,
        keys: list[str],
        case: str,
        origin: str,
        authorization: UUID | None,
    ) -> tuple[str, bool]:
        """Run a job, and add it to `keys`. The answer counts what all of those jobs have retired."""
        jobs, is_retry = self.operator.redelivery, self.action == "retry"
        selection, key = self._selection(destination, event_ids, as_of), f"{origin}-{uuid4()}"
        preview = await jobs.preview(self._kind, selection)
        scope = store.RedeliveryScope(self._kind, selection.to_json(), as_of or preview.as_of)
        done, is_cut_short, lines = 0, False, left_out_lines(preview.skipped)
        states = await self._states(destination, event_ids) if is_retry else {}  # a worker changes them at once
        if preview.total:  # the job comes first, so that nothing has changed if it is refused
            preview = replace(preview, as_of=scope.as_of)
            job = await run_briefly(
                jobs, preview, key=key, case=case, authorization=authorization, seconds=WORK_SECONDS
            )
            keys.append(key)
            done, is_cut_short = job.processed, job.state != "finished"
            lines += [_in_doubt(doubtful.count)] if (doubtful := await jobs.unanswered(job)) else []
        async with self.operator.readers.connection() as connection:
            left = await store.candidates(connection, scope, event_ids)
        states = states or await self._states(destination, event_ids)
        for one in left:
            del states[one.event_id]
        others = Counter(states.values())
        if not is_retry:  # with the running attempts that have failed by now
            done = min(sum([(await jobs.outcomes(one)).get("retired", 0) for one in keys]), others["retired"])
        others -= Counter({"quarantined" if is_retry else "retired": done})
        if is_retry and (waiting := [event_id for event_id, state in states.items() if state == "queued"]):
            due = await self.operator.retry_now(destination, waiting)
            done, others = done + due, others - Counter(queued=due)
        lines = _unchanged(others) + lines
        if count := sum(one.state not in LEFT_OUT_BY_RULE for one in left):
            lines.insert(0, _left(count, is_cut_short=is_cut_short, is_retry=is_retry))
        verb = "queued for another attempt" if is_retry else "retired"
        are_all_running = not (is_retry or is_cut_short) and count == len(event_ids)
        totals = [] if are_all_running else [f"{done:,} of {len(event_ids):,} {verb}."]
        return " ".join([*totals, *lines]), not lines

    @property
    def _kind(self) -> JobKind:
        return "retire" if self.action == "retire" else "redeliver"

    def _selection(self, destination: str, event_ids: Sequence[UUID], as_of: datetime | None) -> Selection:
        if self.action == "retire":
            return Selection(destination=destination, event_ids=event_ids, last_attempt=True)
        return Selection(destination=destination, event_ids=event_ids, until=as_of, searched=not self.is_single)

    async def _states(self, destination: str, event_ids: list[UUID]) -> dict[UUID, str]:
        """Only a reconciliation's candidates include every state."""
        async with self.operator.readers.connection() as connection:
            scope = store.RedeliveryScope("reconcile", {"destination": destination}, await store.now(connection))
            found = {one.event_id: one.state for one in await store.candidates(connection, scope, event_ids)}
        return {event_id: found.get(event_id, "") for event_id in event_ids}


def _by_destination(items: Sequence[DeliverySummary]) -> EventIds:
    found = defaultdict[str, list[UUID]](list)
    for one in items:
        found[one.destination].append(one.event_id)
    return dict(found)


def _unchanged(states: Counter[str]) -> list[str]:
    return [f"{count:,} {_UNCHANGED.get(state, 'no longer stored')}." for state, count in states.items()]


def _in_doubt(count: int) -> str:
    return f"An earlier attempt at {count:,} of them may have taken effect."


def _left(count: int, *, is_cut_short: bool, is_retry: bool) -> str:
    if is_cut_short:
        reasons = ", and a backpressure limit can hold it up" if is_retry else ""
        return f"A request works for only a few seconds{reasons}. Repeat the action for the {count:,} left."
    if is_retry:
        return f"{count:,} cannot be sent again."
    return f"{count:,} still running: each is retired unless this attempt succeeds, and none starts again."
