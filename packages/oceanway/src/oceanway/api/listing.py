"""Lists a tenant's runs, and totals them by tag."""

from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final, Literal

from psycopg.types.json import Jsonb
from pydantic import TypeAdapter, ValidationError

from oceanway.api import runs
from oceanway.api.accounts import read_account
from oceanway.api.store import Session
from oceanway.contracts.errors import InvalidValue
from oceanway.wire.fields import Instant, Tags, TagValue
from oceanway.wire.runs import Listed, RunPage, TagTotal, TagTotals

TOTALS_MAX: Final = 10_000
"""Tag values per page. Every page sums the whole period."""

Selectable = Literal[Listed, "review", "unanswered", "final"]
"""The console also tells the calls in review from the other settled ones, as `run_list_v1` describes."""

_TAGS: Final = TypeAdapter[dict[str, str] | None](Tags)
_POSITION: Final = TypeAdapter[tuple[datetime, str]](tuple[Instant, TagValue])


@dataclass(frozen=True, slots=True)
class Selection:
    """Which runs to read. Each of `tags` has the form `name=value`."""

    account: str | None
    start: datetime | None
    end: datetime | None
    tags: Sequence[str]


def list_runs(
    session: Session, selection: Selection, state: Selectable | None, after: str | None, limit: int
) -> RunPage:
    """A page of runs, newest first."""
    at, run_id = (None, None) if after is None else _position(after)
    position = at, run_id and session.stored(run_id)
    rows = session.call("run_list_v1", *_arguments(session, selection), state, *position, limit + 1)
    page = runs.visible(session, rows[:limit])
    if len(rows) <= limit:
        return RunPage(runs=page, next=None)
    cursor = urlsafe_b64encode(_POSITION.dump_json((page[-1].occurred_at, page[-1].id)))
    return RunPage(runs=page, next=cursor.decode().rstrip("="))


def total_by_tag(session: Session, selection: Selection, by: str, after: str | None) -> TagTotals:
    """A page of totals, in the order of the tag's values."""
    rows = session.call("run_totals_v1", *_arguments(session, selection), by, after, TOTALS_MAX + 1)
    values = list(dict.fromkeys(row["tag"] for row in rows))
    left_out = values[TOTALS_MAX:]
    totals = [TagTotal(value=row["tag"] or None, **row) for row in rows if row["tag"] not in left_out]
    return TagTotals(totals=totals, next=values[TOTALS_MAX - 1] if left_out else None)


def _position(cursor: str) -> tuple[datetime, str]:
    try:
        return _POSITION.validate_json(urlsafe_b64decode(cursor + "=="))
    except ValueError:
        raise InvalidValue("after", "must be the `next` of the previous page") from None


def _arguments(session: Session, selection: Selection) -> tuple[object, ...]:
    account, start, end = session.only_account or selection.account, selection.start, selection.end
    if start and end and end <= start:
        raise InvalidValue("end", "must be later than start")
    if account is not None:
        read_account(session, account)  # a mistyped account must not look like one without usage
    pairs = {name: value for name, _, value in (one.partition("=") for one in selection.tags)}
    try:
        tags = _TAGS.validate_python(pairs)
    except ValidationError:
        raise InvalidValue("tag", "must have the form name=value, within the limits of tags") from None
    if len(pairs) < len(selection.tags):
        raise InvalidValue("tag", "must not repeat a name")
    return session.tenant, account and session.stored(account), start, end, tags and Jsonb(tags)
