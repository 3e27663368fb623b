"""The request and response bodies of the API. Numbers are sent as decimal strings."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime
from decimal import Decimal
from functools import partial
from typing import Annotated, Any, Final, Literal

from pydantic import AfterValidator, AwareDatetime, BaseModel, BeforeValidator, ConfigDict, Field, PlainSerializer

from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue

BATCH_MAX: Final = 1_000
PAGE_MAX: Final = 1_000
STATEMENT_TOTALS: Final = ("charged", "debt", "total", "total_rounded")
UNITS_MAX: Final = 16
YEARS: Final = range(1970, 3000)


def _parsed(parse: Callable[[object, str], object]) -> BeforeValidator:
    def validate(value: object) -> object:
        try:
            return parse(value, "value")
        except InvalidValue as error:
            raise ValueError(error.reason) from None

    return BeforeValidator(validate)


def _name(value: str, forbidden: str) -> str:
    if forbidden in value:
        raise ValueError(f"must not contain {forbidden}")
    if not value.strip("."):
        raise ValueError("must not consist of dots")
    return value


def _instant(value: datetime) -> datetime:
    if value.year not in YEARS:
        raise ValueError(f"must be in the years {YEARS[0]} to {YEARS[-1]}")
    return value.astimezone(UTC)


_Text = Annotated[str, Field(min_length=1, max_length=128), _parsed(money.parse_identifier)]
# Tenant isolation requires each kind of name to exclude one of these characters; see `oceanway.api.store.Session`.
Id = Annotated[_Text, AfterValidator(partial(_name, forbidden="/"))]
Name = Annotated[_Text, AfterValidator(partial(_name, forbidden="|"))]
Unit = Annotated[str, Field(pattern=r"^[a-z][a-z0-9_]{0,62}$")]
Currency = Annotated[str, _parsed(money.parse_currency), Field(examples=["USD"])]
Instant = Annotated[AwareDatetime, AfterValidator(_instant)]
Number = Annotated[Decimal, PlainSerializer(money.text, return_type=str, when_used="json")]
PositiveAmount = Annotated[Number, _parsed(partial(money.parse_amount, positive=True))]
Price = Annotated[Number, _parsed(money.parse_price)]
Usage = Annotated[
    dict[str, Any],
    Field(
        min_length=1,
        max_length=64,
        description="Quantities by unit, or the `usage` object of a model provider's response.",
        examples=[{"input_tokens": 1200, "output_tokens": 80}],
    ),
]
OwnRun = Annotated[
    bool, Field(description="Give each run its own events and ledger entries instead of sharing a spending window's.")
]
Outcome = Literal["succeeded", "failed"]


class _Request(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid")


class _Response(BaseModel):
    model_config = ConfigDict(frozen=True)


class NewAccount(_Request):
    """A prepaid account. Its currency never changes."""

    id: Id
    currency: Currency = "USD"


class TopUp(_Request):
    """A payment into an account."""

    amount: PositiveAmount
    reference: Name = Field(description="Identifies the payment. Each reference is credited once per tenant.")


class NewPriceBook(_Request):
    """An immutable version of a price book."""

    name: Name
    version: Id = "1"
    currency: Currency = "USD"
    per: int = Field(default=1, ge=1, le=10**12, strict=True, description="Number of units that each price is for.")
    prices: dict[Unit, Price] = Field(min_length=1, max_length=UNITS_MAX)


class Priced(_Request):
    """The fields that admissions and usage records share."""

    id: Id = Field(description="Chosen by the caller. Each ID is billed once per tenant.")
    account: Id
    price_book: Name
    price_book_version: Id | None = Field(default=None, description="Default: the last version published.")


class Admission(Priced):
    """A run that is about to start."""

    reserve: PositiveAmount
    expires_in_seconds: int = Field(default=3_600, ge=1, le=7 * 86_400, strict=True)
    own_run: OwnRun = False


class UsageRecord(Priced):
    """Usage that has already happened."""

    usage: Usage
    occurred_at: Instant | None = Field(default=None, description="Decides the statement period. Default: now.")


class UsageBatch(_Request):
    """Usage records, each of which is accepted or rejected."""

    records: list[UsageRecord] = Field(min_length=1, max_length=BATCH_MAX)
    combine: bool = Field(default=False, description="Bill records of one account, price book and minute as one run.")
    own_run: OwnRun = False


class Report(_Request):
    """The total usage of a run. Omitted units count as zero."""

    usage: Usage


class Closure(_Request):
    """The end of a run, optionally with its usage report."""

    outcome: Outcome = "succeeded"
    usage: Usage | None = None


class Lookup(_Request):
    """The runs to read."""

    ids: list[Id] = Field(min_length=1, max_length=BATCH_MAX)


class Account(_Response):
    """An account's balances: deposited = available + reserved + charged."""

    id: str
    currency: str
    deposited: Number
    available: Number
    reserved: Number
    charged: Number
    debt: Number = Field(description="Corrections that the balance did not cover. Counts against new reservations.")


class PriceBook(_Response):
    """A version of a price book, with the price of a single unit."""

    name: str
    version: str
    currency: str
    prices: dict[str, Number]


class Line(_Response):
    """The charge for one unit: quantity × unit_price = amount + debt + waived."""

    price_book: str
    price_book_version: str
    unit: str
    quantity: Number | None = Field(description="Null if the line includes runs that bypassed the API.")
    unit_price: Number
    amount: Number
    debt: Number
    waived: Number


class Run(_Response):
    """A run and its bill. `total` and `lines` reflect the latest usage once the state is `settled`."""

    id: str
    account: str
    price_book: str
    price_book_version: str
    units: list[str]
    currency: str
    state: Literal["open", "pending", "settled"]
    outcome: Outcome | Literal["expired"] | None
    usage: dict[str, Number] | None
    reserved: Number
    total: Number = Field(description="The cost of the run, including debt.")
    lines: list[Line]
    occurred_at: datetime
    expires_at: datetime
    error: str | None = Field(description="Why the last attempt to process the run failed. It will be retried.")
    window: str | None = Field(default=None, description="The spending window's run ID, for operator commands.")


class Problem(_Response):
    """Problem details (RFC 9457)."""

    type: str
    title: str
    status: int
    detail: str | None = None


class RecordResult(_Response):
    """What became of a usage record."""

    id: str
    status: Literal["accepted", "duplicate", "rejected"]
    run: str | None = None
    amount: Number | None = None
    currency: str | None = None
    problem: Problem | None = None


class Statement(_Response):
    """An account's charges for usage from `start` up to, but excluding, `end`."""

    account: str
    currency: str
    start: datetime | None
    end: datetime | None
    runs: int
    pending_runs: int = Field(description="Runs in the period that are not settled, so the total can still change.")
    top_ups: Number
    lines: list[Line]
    charged: Number = Field(description="Debited from the balance.")
    debt: Number = Field(description="Corrections that the balance did not cover, and that have not been waived.")
    total: Number = Field(description="The cost of the period: charged + debt.")
    total_rounded: Decimal = Field(description="The total in the currency's minor unit, rounded half to even.")


class Case(_Response):
    """A run that needs an operator's decision."""

    id: str
    kind: Literal["uncovered_charge", "conflict"]
    account: str
    run: str
    currency: str
    amount: Number = Field(description="The uncovered charge, or the reservation that the conflict holds.")
