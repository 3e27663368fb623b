"""Accounts, their payments and their statements."""

from __future__ import annotations

from datetime import datetime
from decimal import Decimal
from typing import Final, Literal

from pydantic import Field

from oceanway.client.models.fields import (
    Currency,
    Id,
    Name,
    Number,
    PositiveAmount,
    RequestBody,
    ResponseBody,
)
from oceanway.client.models.runs import Line

STATEMENT_TOTALS: Final = ("charged", "debt", "total", "total_rounded")


class NewAccount(RequestBody):
    """A prepaid account. Its currency never changes."""

    id: Id
    currency: Currency = "USD"


class TopUp(RequestBody):
    """A payment into an account."""

    amount: PositiveAmount
    reference: Name = Field(description="Identifies the payment. Each reference is credited once per tenant.")


class Account(ResponseBody):
    """An account's balances: deposited = available + reserved + charged."""

    id: str
    currency: str
    deposited: Number
    available: Number
    reserved: Number
    charged: Number
    debt: Number = Field(description="Corrections that the balance did not cover. Counts against new reservations.")


class Statement(ResponseBody):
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


class Case(ResponseBody):
    """A run that needs an operator's decision."""

    id: str
    kind: Literal["uncovered_charge", "conflict"]
    account: str
    run: str
    currency: str
    amount: Number = Field(description="The uncovered charge, or the reservation that the conflict holds.")
