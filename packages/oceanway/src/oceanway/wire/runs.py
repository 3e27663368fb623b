"""Runs and their bills."""

from datetime import datetime
from typing import Any, Literal, Self

from pydantic import Field, model_validator

from oceanway.wire.fields import (
    BATCH_MAX,
    Id,
    Name,
    Number,
    Outcome,
    OwnRun,
    PositiveAmount,
    Quantity,
    RequestBody,
    ResponseBody,
    Tags,
    Unit,
    Usage,
)

State = Literal["open", "pending", "settled"]
Listed = Literal[State, "expired"]
"""`expired` lists the runs that ended without usage, and that no record has billed since."""
Ending = Literal[Outcome, "expired"]
Cause = Literal["no_count", "unpriced", "other_model", "unanswered"]
ListedCause = Literal[Cause, "expired"]


class Priced(RequestBody):
    """The fields that admissions and usage records share."""

    id: Id = Field(description="Chosen by the caller. Each ID is billed once per tenant.")
    account: Id
    price_book: Name
    price_book_version: Id | None = Field(default=None, description="Default: the version in effect.")
    tags: Tags = None


class Admission(Priced):
    """A run that is about to start."""

    reserve: PositiveAmount | None = Field(default=None, description="The amount to reserve. Send it or `estimate`.")
    estimate: dict[Unit, Quantity] | None = Field(
        default=None,
        min_length=1,
        max_length=64,
        description="The request's limits by unit. The most that they can cost is reserved.",
        examples=[{"input_tokens": 1200, "output_tokens": 500}],
    )
    service_tier: Unit | None = Field(default=None, description="The tier that `estimate` is for. Default: any.")
    expires_in_seconds: int = Field(default=3_600, ge=1, le=7 * 86_400, strict=True)
    own_run: OwnRun = False

    @model_validator(mode="after")
    def _has_one_reservation(self) -> Self:
        if (self.reserve is None) == (self.estimate is None):
            raise ValueError("must have either reserve or estimate")
        return self


class Report(RequestBody):
    """The total usage of a run. Omitted units count as zero."""

    usage: Usage


class RunReport(Report):
    """The total usage of a run, or its usage so far."""

    interim: bool = Field(default=False, description="Replace the earlier reports of an open run.")


class NewReview(RequestBody):
    """Why a call cannot be billed."""

    cause: Cause = Field(
        description="`unanswered`: the call was cut off before an answer, so the reservation is released."
    )
    detail: str = Field(max_length=1_000, pattern=r"^[ -~]*$")
    usage: dict[str, Any] | None = Field(default=None, description="The provider's usage object, if it sent one.")
    broken: bool = Field(
        default=False,
        strict=True,
        description="The provider broke the stream, so the reservation ends at the call's expiry.",
    )


class Decision(RequestBody):
    """How to bill an expired call. By default, the usage of its review is billed by its own price book."""

    waive: bool = False
    usage: Usage | None = None
    price_book: Name | None = None
    dry_run: bool = Field(default=False, description="Only say what would be charged.")


class Review(ResponseBody):
    """A call in review."""

    id: str
    account: str
    occurred_at: datetime
    held: Number
    currency: str
    cause: str
    detail: str


class Closure(RequestBody):
    """The end of a run, optionally with a report that replaces the earlier ones."""

    outcome: Ending = Field(default="succeeded", description="`expired`: the usage is unknown, and needs review.")
    usage: Usage | None = None


class Lookup(RequestBody):
    """The runs to read."""

    ids: list[Id] = Field(min_length=1, max_length=BATCH_MAX)


class Line(ResponseBody):
    """The charge for one unit: quantity × unit_price = amount + debt + waived."""

    price_book: str
    price_book_version: str
    unit: str
    quantity: Number | None = Field(description="Null if the line includes runs that bypassed the API.")
    unit_price: Number
    amount: Number
    debt: Number
    waived: Number


class Run(ResponseBody):
    """A run and its bill. `total` and `lines` reflect the latest usage once the state is `settled`."""

    id: str
    account: str
    price_book: str
    price_book_version: str
    units: list[str]
    currency: str
    state: State
    outcome: Outcome | Literal["expired"] | None
    usage: dict[str, Number] | None
    reserved: Number
    total: Number = Field(description="The cost of the run, including debt.")
    lines: list[Line]
    occurred_at: datetime
    expires_at: datetime
    error: str | None = Field(description="Why the run is in review, or why processing it failed and will be retried.")
    window: str | None = Field(default=None, description="The spending window's run ID, for operator commands.")
    tags: dict[str, str] = Field(default_factory=dict[str, str])


class RunPage(ResponseBody):
    """Runs, newest first."""

    runs: list[Run]
    next: str | None = Field(description="Send it as `after` for the next page. Null on the last page.")


class TagTotal(ResponseBody):
    """What the runs with one value of a tag cost in one currency."""

    value: str | None = Field(description="Null for the runs without the tag.")
    currency: str
    runs: int
    pending_runs: int = Field(description="Those that are not settled, or are in review. `total` lacks their usage.")
    total: Number = Field(description="The sum of the runs' totals, including debt.")


class TagTotals(ResponseBody):
    """Totals in the order of the tag's values."""

    totals: list[TagTotal]
    next: str | None = Field(description="Send it as `after` for the next page. Null on the last page.")
