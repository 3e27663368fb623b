"""The overview, and the pages of queues and subscriptions."""

from collections.abc import Sequence
from typing import Final

from starlette.responses import Response

from orbit.console.tasks import PAGE_SIZE, task_page, whole_number
from orbit.store import diagnosis, inspection, operator
from orbit.store.database import Database
from seapost.console import Problem, Visit

SUBSCRIPTIONS_CHECKED_MAX: Final = 200
_SHARED: Final = {"diagnosis": diagnosis, "count_max": inspection.COUNT_MAX}


async def overview(visit: Visit, database: Database) -> Response:
    """Stalled subscriptions, the first page of queues, and the oldest tasks that need review."""
    found = await inspection.subscriptions(database, limit=SUBSCRIPTIONS_CHECKED_MAX + 1)
    checked = found[:SUBSCRIPTIONS_CHECKED_MAX]
    first = await inspection.queues(database, limit=PAGE_SIZE + 1)
    tasks = await inspection.tasks(database, "needs_review", limit=5)
    return visit.render(
        "orbit/overview.html",
        checked=len(checked),
        unchecked=_next(found, SUBSCRIPTIONS_CHECKED_MAX),
        stalled=[one for one in checked if diagnosis.of_subscription(one).needs_attention],
        queues=first[:PAGE_SIZE],
        more_queues=_next(first, PAGE_SIZE),
        tasks=tasks,
        inputs=await operator.input_previews(database, [one.task_id for one in tasks]) if visit.user.payloads else {},
        **_SHARED,
    )


async def queues(visit: Visit, database: Database) -> Response:
    """All queues."""
    found = await inspection.queues(database, limit=PAGE_SIZE + 1, after=_after(visit))
    return visit.render("orbit/queues.html", queues=found[:PAGE_SIZE], next=_next(found, PAGE_SIZE), **_SHARED)


async def queue(visit: Visit, database: Database) -> Response:
    """A queue and its tasks."""
    found = await inspection.queues(database, limit=1, only=visit.text("id"))
    if not found:
        raise Problem(404, "Queue not found", "No queue has this ID.")
    page = await task_page(visit, database, "queued", found[0].queue_id)
    return visit.render("orbit/queue.html", queue=found[0], **page, **_SHARED)


async def subscriptions(visit: Visit, database: Database) -> Response:
    """All open subscriptions."""
    found = await inspection.subscriptions(database, limit=PAGE_SIZE + 1, after=_after(visit))
    return visit.render(
        "orbit/subscriptions.html", subscriptions=found[:PAGE_SIZE], next=_next(found, PAGE_SIZE), **_SHARED
    )


async def subscription(visit: Visit, database: Database) -> Response:
    """A subscription and its unacknowledged deliveries."""
    one = await subscription_of(visit, database)
    after = whole_number(visit, "cursor") if visit.get("cursor") else 0
    pending = await inspection.deliveries(database, one.subscription_id, limit=PAGE_SIZE + 1, after=after)
    following = pending[PAGE_SIZE - 1].event_sequence if pending[PAGE_SIZE:] else None
    return visit.render("orbit/subscription.html", one=one, deliveries=pending[:PAGE_SIZE], next=following, **_SHARED)


async def subscription_of(visit: Visit, database: Database) -> inspection.Subscription:
    """The subscription that a request names."""
    if not (found := await inspection.subscriptions(database, limit=1, only=visit.text("id"))):
        raise Problem(404, "Subscription not found", "It does not exist or was closed.")
    return found[0]


def _after(visit: Visit) -> tuple[str, str]:
    namespace, _, name = (visit.get("cursor") or "").partition("/")
    return namespace, name


def _next(found: Sequence[inspection.Queue | inspection.Subscription], size: int) -> str | None:
    return f"{found[size - 1].namespace}/{found[size - 1].name}" if found[size:] else None
