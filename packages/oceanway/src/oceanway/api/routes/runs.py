"""The routes for runs."""

from functools import partial
from typing import Annotated, Final
from uuid import UUID

from fastapi import Depends, Query, Response

from oceanway import wire
from oceanway.api import accounts, listing, reviews, runs
from oceanway.api.requests import AccountReader, Meter, Reader
from oceanway.api.routes.base import Bound, Limit, Offset, new_router
from oceanway.api.store import Session
from oceanway.wire import Id
from oceanway.wire.fields import TagName, TagValue
from oceanway.wire.runs import Decision, Listed, ListedCause, NewReview, Review, RunPage, RunReport, TagTotals

router: Final = new_router()

_AttemptId = Annotated[
    UUID | None,
    Query(description="New for each try. The call then goes to review if it expires, and a retry can reuse its ID."),
]
_OwnAttemptId = Annotated[
    UUID | None, Query(description="That of the admission. It finds the call even if a retry has taken its ID.")
]


@router.post("/runs", response_model=wire.Run)
def admit(caller: Meter, body: wire.Admission, attempt_id: _AttemptId = None) -> Response:
    """Reserve funds for a run; 402 if they are insufficient, or a spending limit is reached. Scope: `meter`."""
    return caller.respond(lambda session: runs.admit(session, body, attempt_id))


async def _selection(
    account: Id | None = None,
    start: Bound = None,
    end: Bound = None,
    tag: Annotated[list[str] | None, Query(description="`name=value`. A run must have all that are given.")] = None,
) -> listing.Selection:
    return listing.Selection(account, start, end, tag or ())


_Selected = Annotated[listing.Selection, Depends(_selection)]


@router.get("/runs", response_model=RunPage)
def list_runs(
    caller: AccountReader,
    selection: _Selected,
    state: Listed | None = None,
    after: str | None = None,
    limit: Limit = 100,
) -> Response:
    """List runs, newest first. Purged ones are left out. Scope: `read`."""
    return caller.respond(lambda session: listing.list_runs(session, selection, state, after, limit))


@router.get("/totals", response_model=TagTotals)
def total_by_tag(caller: AccountReader, by: TagName, selection: _Selected, after: TagValue | None = None) -> Response:
    """Total runs by the values of a tag, including purged ones. Scope: `read`."""
    return caller.respond(lambda session: listing.total_by_tag(session, selection, by, after))


@router.post("/runs/lookup", response_model=list[wire.Run])
def read_runs(caller: AccountReader, body: wire.Lookup) -> Response:
    """Read several runs. Unknown IDs are left out. Scope: `read`."""
    return caller.respond(lambda session: runs.read_runs(session, body.ids))


@router.get("/runs/{run}", response_model=wire.Run)
def read_run(caller: AccountReader, run: Id) -> Response:
    """Read a run and its bill. Scope: `read`."""
    return caller.respond(lambda session: runs.read_run(session, run))


@router.post("/runs/{run}/usage", response_model=wire.Run)
def report_usage(caller: Meter, run: Id, body: RunReport, attempt_id: _OwnAttemptId = None) -> Response:
    """Report a run's usage. Scope: `meter`."""

    def store(session: Session) -> wire.Run:
        own = runs.of_attempt(session, run, attempt_id)
        report = partial(runs.report, run_id=own, reported=body.usage, is_interim=body.interim)
        return report(session) if body.interim else reviews.even_if_late(report, own, body.usage, session)

    return caller.respond(store)


@router.post("/runs/{run}/close", response_model=wire.Run)
def close_run(caller: Meter, run: Id, body: wire.Closure, attempt_id: _OwnAttemptId = None) -> Response:
    """End a run, so that it is billed. Scope: `meter`."""

    def store(session: Session) -> wire.Run:
        own = runs.of_attempt(session, run, attempt_id)
        close = partial(runs.close, run_id=own, closure=body)
        usage = body.usage if body.outcome == "succeeded" else None
        return reviews.even_if_late(close, own, usage, session) if usage else close(session)

    return caller.respond(store)


@router.get("/reviews", response_model=list[Review])
def list_reviews(
    caller: Reader,
    *,
    cause: ListedCause | None = None,
    account: Id | None = None,
    start: Bound = None,
    end: Bound = None,
    offset: Offset = 0,
    limit: Limit = 100,
) -> Response:
    """List the calls in review, oldest first and unanswered ones last. Scope: `read`."""

    def read(session: Session) -> list[Review]:
        stored = account and session.stored(accounts.read_account(session, account).id)
        only = reviews.Filter(session.tenant, cause, stored, start, end)
        return [Review(**row) for row in reviews.undecided(session.connection, offset, limit, only)[0]]

    return caller.respond(read)


@router.post("/runs/{run}/review", response_model=wire.Run)
def open_review(caller: Meter, run: Id, body: NewReview, attempt_id: _OwnAttemptId = None) -> Response:
    """End a call that cannot be billed as expired, and list it until it is decided. Scope: `meter`."""
    return caller.respond(lambda session: reviews.open_review(session, runs.of_attempt(session, run, attempt_id), body))


@router.post("/runs/{run}/decision", response_model=wire.RecordResult)
def decide_review(caller: Meter, run: Id, body: Decision) -> Response:
    """Bill or waive an expired call, and release its reservation. Scope: `meter`."""
    return caller.respond(lambda session: reviews.decide(session, run, body))
