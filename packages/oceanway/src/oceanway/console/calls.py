"""What has become of a call, and which of those facts each audience may see."""

from collections.abc import Sequence
from typing import Final

from oceanway.api.runs import read_runs
from oceanway.api.store import Row, Session
from oceanway.console import store
from oceanway.pipeline.operations.queries import Audience
from oceanway.wire import Run

_FOR_AUDITORS: Final = ("state", "outcome", "cause", "occurred_at", "decided_at", "is_posted")
_FOR_SUPPORT: Final = (*_FOR_AUDITORS, "currency", "held", "expires_at", "total")
_OF_A_LINE: Final = ("unit", "quantity", "unit_price", "amount", "debt", "waived")


def described(session: Session, runs: Sequence[Run]) -> list[Row]:
    """The calls with their reservations and reviews, under their stored names. A decided one has its new run's bill."""
    endings = store.endings(session.connection, [session.stored(run.id) for run in runs])
    new = [one.new_run.removeprefix(session.stored("")) for one in endings if one.new_run]
    bills = {session.stored(run.id): run for run in read_runs(session, new)}
    calls: list[Row] = []
    for run, ending in zip(runs, endings, strict=True):
        call = run.model_dump() | ending._asdict() | {"name": run.id}
        call["decided_name"] = ending.decides and ending.decides.removeprefix(session.stored(""))
        call |= {"id": session.stored(run.id), "account": session.stored(run.account)}
        if ending.new_run or ending.cause:  # its own window has no charge for it
            call |= {"window": None, "is_posted": None}
        if ending.new_run:
            call |= {"state": "waived" if ending.is_waived else "billed", "total": ending.amount, "held": None}
            # A stored run can combine the records of several expired calls, and a run can be purged.
            if (bill := bills.get(ending.new_run)) and bill.id.startswith("expired-"):
                call |= bill.model_dump(include={"total", "lines"})
        elif ending.cause:
            call |= {"state": "unanswered" if ending.cause == "unanswered" else "in review", "total": None}
        elif run.state == "open":
            call |= {"held": run.reserved, "total": None}
        calls.append(call)
    return calls


def visible(call: Row, audience: Audience) -> Row:
    """The facts that are listed for the audience. IDs, tags, price books and messages can all contain a name."""
    match audience:
        case Audience.OPERATOR:
            return call
        case Audience.SUPPORT:
            lines = [{name: line[name] for name in _OF_A_LINE} for line in call["lines"]]
            return {name: call[name] for name in _FOR_SUPPORT} | {"lines": lines}
        case Audience.AUDITOR:
            return {name: call[name] for name in _FOR_AUDITORS}
