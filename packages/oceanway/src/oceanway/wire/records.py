"""Past usage, and the imports that bring it."""

from datetime import datetime
from typing import Annotated, Final, Literal

from pydantic import BeforeValidator, Field

from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers.responses import recorded
from oceanway.wire.fields import (
    BATCH_MAX,
    Id,
    Instant,
    Name,
    Number,
    OwnRun,
    Problem,
    RequestBody,
    ResponseBody,
    TagValue,
    Usage,
)
from oceanway.wire.runs import Priced

Metered = Literal["billed", "differs", "open", "failed", "expired"]
KEYS_MAX: Final = 5_000
Keys = Annotated[
    Annotated[dict[Id, Annotated[list[int], Field(min_length=1, max_length=KEYS_MAX)]], Field(max_length=8)] | None,
    Field(description="For a file of sums: checksums of all its API keys, projects and the like, by heading."),
]


def _usage(reported: object) -> object:
    try:
        return recorded(reported)
    except InvalidValue as error:
        raise ValueError(error.reason if error.field == "usage" else str(error)) from None


class UsageRecord(Priced):
    """Usage that has already happened. `usage` can also be a whole response, or the events of one stream."""

    usage: Annotated[Usage, BeforeValidator(_usage)]
    occurred_at: Instant | None = Field(default=None, description="Decides the statement period. Default: now.")
    ends_at: Instant | None = Field(default=None, description="For an imported sum: when its period ends.")
    row_checksum: str | None = Field(
        default=None,
        pattern="^[0-9a-f]{16}$",
        description="For finding copies of an imported row: 8 digits made from its numbers, and 8 from its text.",
    )


class UsageBatch(RequestBody):
    """Usage records, each of which is accepted or rejected."""

    records: list[UsageRecord] = Field(min_length=1, max_length=BATCH_MAX)
    combine: bool = Field(default=False, description="Give records of one account, price, minute and tags one run.")
    own_run: OwnRun = False
    import_id: Id | None = Field(default=None, description="The import that can undo the accepted records.")
    dry_run: bool = Field(default=False, description="Return the results, but change nothing.")
    bill_expired: bool = Field(default=False, description="Bill a record that has the ID of an expired call.")


class RecordResult(ResponseBody):
    """What became of a usage record."""

    id: str
    status: Literal["accepted", "duplicate", "rejected"]
    run: str | None = None
    amount: Number | None = None
    currency: str | None = None
    price_book_version: str | None = Field(
        default=None, description="The version of this price book that billed the ID before, unless its run is purged."
    )
    problem: Problem | None = None
    is_settled: bool = Field(default=False, description="Whether the run is known to be settled.")
    uncovered: Number | None = Field(default=None, description="The cost of a record rejected for lack of funds.")
    is_long_context: bool = Field(default=False, description="Whether its size gave the record a long-context price.")
    metered: Metered | None = Field(
        default=None,
        description="What became of the admitted call that has this ID. `differs`: it was billed with other content.",
    )


class UsageSample(RequestBody):
    """Usage records to compare with earlier imports."""

    records: list[UsageRecord] = Field(min_length=1, max_length=BATCH_MAX)


class EarlierRecord(ResponseBody):
    """A record that an import has billed."""

    id: str
    occurred_at: datetime | None
    import_id: str | None
    shares: Literal["row", "quantities", "numbers", "time"] = Field(
        default="quantities",
        description="`row`: the whole `row_checksum`. `numbers`: its first half. `time`: the record has no checksum.",
    )


class SimilarRecords(ResponseBody):
    """A record that is not billed yet, and the nearest imported ones with its account and quantities or row."""

    id: str
    earlier: list[EarlierRecord]


class PeriodRow(RequestBody):
    """A sum of usage, from `start` until before `end`."""

    id: Id | None = None
    account: Id
    price_book: Name
    start: Instant
    end: Instant


class PeriodRows(RequestBody):
    """Sums to compare with billed usage."""

    rows: list[PeriodRow] = Field(min_length=1, max_length=BATCH_MAX)
    keys: Keys = None


class PeriodUsage(ResponseBody):
    """What an account has used of a price book in a period, by one import or by none."""

    row: int = Field(description="The position of the first row with this period, from 0.")
    import_id: str | None
    is_daily: bool = Field(description="Whether the import's records are at UTC midnight of several days.")
    latest: datetime = Field(description="The time of the last run.")
    amount: Number
    repeats: int = Field(description="How many of the records have the ID of a row.")
    repeated: Number = Field(description="The part of the amount that is for those records.")
    import_start: datetime | None = Field(description="The time of the import's first record, in any period.")
    import_end: datetime | None = Field(description="The time of its last record.")
    has_other_keys: bool = Field(description="Whether the import shares none of the `keys` under some heading.")


class NewImport(RequestBody):
    """An import that is about to send its records."""

    name: TagValue = Field(description="Shown in the list of imports, such as the file's name.")
    digest: Id = Field(description="Identifies the content. An import with this digest is resumed, unless undone.")
    keys: Keys = None


class Import(ResponseBody):
    """Usage records that can be undone together."""

    id: str
    name: str
    state: Literal["billed", "undoing", "refunding", "undone", "partly_undone"] = Field(
        description="`undoing`: repeat the undo. `refunding`: the ledger has yet to return some of the money."
    )
    created_at: datetime
    records: int = Field(description="How many records it has billed.")
    amounts: dict[str, Number] = Field(description="What they cost, by currency.")
    returned: dict[str, Number] | None = Field(default=None, description="What the undo returned, after corrections.")
    undone: int = Field(description="How many of them are undone.")
    refusal: str | None = Field(description="Why the others cannot be undone.")
