"""Accounts, their payments and their statements."""

from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Annotated, Final, Literal

from pydantic import AfterValidator, Field

from oceanway.wire.fields import (
    Amount,
    Currency,
    Id,
    Instant,
    Name,
    Number,
    PositiveAmount,
    RequestBody,
    ResponseBody,
)
from oceanway.wire.runs import Line

STATEMENT_TOTALS: Final = ("charged", "debt", "total", "total_rounded")
STATEMENT_BALANCES: Final = (
    "opening_balance",
    "top_ups",
    "credits",
    "refunds",
    "voids",
    "expired_credit",
    "adjusted",
    "billed",
    "billed_rounded",
    "closing_balance",
)
CLOCK_SKEW_MAX: Final = timedelta(minutes=5)


def _past(value: datetime) -> datetime:
    if value > datetime.now(UTC) + CLOCK_SKEW_MAX:
        raise ValueError("must not be in the future")
    return value


Month = Annotated[str, Field(pattern=r"^(19[7-9]|2[0-9]{2})[0-9]-(0[1-9]|1[0-2])$", examples=["2026-01"])]
EntryDate = Annotated[
    Annotated[Instant, AfterValidator(_past)] | None, Field(description="Its date on statements. By default, now.")
]


class NewAccount(RequestBody):
    """A prepaid account. Its currency never changes."""

    id: Id
    currency: Currency = "USD"


class TopUp(RequestBody):
    """A payment into an account."""

    amount: PositiveAmount
    reference: Name = Field(description="Identifies the payment. Each reference is credited once per tenant.")
    occurred_at: EntryDate = None


class Refund(RequestBody):
    """Cash that is paid back."""

    amount: PositiveAmount
    reference: Name = Field(description="Identifies the refund. Each reference is posted once per tenant.")
    top_up: Name | None = Field(default=None, description="The reference of a top-up, which then limits the amount.")
    occurred_at: EntryDate = None


class Void(RequestBody):
    """Takes back a top-up, or ends a credit now."""

    reference: Name = Field(description="The reference of the top-up or credit.")


class Credit(RequestBody):
    """Promotional credit. It is spent before cash, and is never refundable."""

    amount: PositiveAmount
    reference: Name = Field(description="Identifies the grant. Each reference is posted once per tenant.")
    expires_at: Instant | None = Field(default=None, description="By default, never.")
    occurred_at: EntryDate = None


class LowBalance(RequestBody):
    """When to send the low-balance webhook."""

    threshold: Amount | None = Field(description="Alerts when the balance falls below it. Null turns it off.")


class Entry(ResponseBody):
    """A change of an account's funds. The amounts add up to `deposited`."""

    kind: Literal["top_up", "refund", "void", "credit", "expiry"]
    amount: Number = Field(description="Negative for refunds, voids and expiries.")
    reference: str | None = Field(description="Null for voids and expiries.")
    origin: str | None = Field(description="The reference of the top-up or credit that it takes back.")
    occurred_at: datetime
    expires_at: datetime | None
    reason: str | None = Field(
        default=None,
        description="If a bank or Stripe moved it: `chargeback`, `refund`, either with `_reversed`, or `discount`.",
    )


class CashMovement(ResponseBody):
    """An entry that moved cash. The amounts of each kind add up to that figure on the month's statement."""

    occurred_at: datetime
    account: str
    kind: Literal["top_up", "refund", "void"]
    amount: Number = Field(description="Negative if cash left the account.")
    currency: str
    reference: str | None
    origin: str | None
    reason: str | None = None


class CashPage(ResponseBody):
    """The cash movements of some accounts. A page can be empty without being the last."""

    movements: list[CashMovement]
    next: str | None = Field(description="Send it as `after` for the next page. Null on the last page.")


class NewPeriod(RequestBody):
    """A month to close, for all accounts of the tenant."""

    period: Month
    time_zone: str | None = Field(
        default=None,
        pattern=r"^[A-Za-z0-9/_+-]{1,64}$",
        description="An IANA name. By default that of the previous period, or UTC.",
    )


class Period(ResponseBody):
    """A closed month, from `start` up to, but excluding, `end`."""

    period: str
    time_zone: str
    start: datetime
    end: datetime
    closed_at: datetime


class Adjustment(Line):
    """A change to the charges of an earlier period since the previous statement. Its numbers can be negative."""

    period: str | None = Field(description="When the usage occurred; null if before the first closed period.")


class Account(ResponseBody):
    """An account's balances: deposited = available + reserved + charged."""

    id: str
    currency: str
    deposited: Number = Field(description="Top-ups and credit, less refunds, voids and expired credit.")
    available: Number
    reserved: Number
    charged: Number
    debt: Number = Field(description="Corrections that the balance did not cover. Counts against new reservations.")
    balance: Number = Field(default=Decimal(0), description="available + reserved - debt.")
    credit: Number = Field(default=Decimal(0), description="The part of the balance that is promotional credit.")
    refundable: Number = Field(default=Decimal(0), description="Cash that is neither reserved nor owed.")
    low_balance: Number | None = Field(default=None, description="The threshold of the low-balance webhook.")


class Statement(ResponseBody):
    """An account's charges for usage from `start` up to, but excluding, `end`.

    opening_balance + top_ups + credits - refunds - voids - expired_credit - billed = closing_balance.
    """

    account: str
    currency: str
    start: datetime | None
    end: datetime | None
    runs: int
    pending_runs: int = Field(description="Runs that are not settled, or are in review, so the total can still change.")
    top_ups: Number
    lines: list[Line]
    charged: Number = Field(description="Debited from the balance.")
    debt: Number = Field(description="Corrections that the balance did not cover, and that have not been waived.")
    total: Number = Field(description="The cost of the period: charged + debt.")
    total_rounded: Decimal = Field(description="The total in the currency's minor unit, rounded half to even.")
    period: str | None = None
    time_zone: str | None = None
    closed_at: datetime | None = Field(default=None, description="Set once the statement can no longer change.")
    opening_balance: Number = Field(default=Decimal(0), description="Net of debt, like the closing balance.")
    credits: Number = Decimal(0)
    refunds: Number = Decimal(0)
    voids: Number = Decimal(0)
    expired_credit: Number = Decimal(0)
    adjustments: list[Adjustment] = Field(default_factory=list[Adjustment])
    adjusted: Number = Field(default=Decimal(0), description="The amounts and debt of the adjustments.")
    billed: Number = Field(default=Decimal(0), description="total + adjusted.")
    billed_rounded: Decimal = Field(default=Decimal(0), description="Rounded as `total_rounded` is.")
    closing_balance: Number = Decimal(0)


class Case(ResponseBody):
    """A run that needs an operator's decision."""

    id: str
    kind: Literal["uncovered_charge", "conflict"]
    account: str
    run: str
    currency: str
    amount: Number = Field(description="The uncovered charge, or the reservation that the conflict blocks.")
