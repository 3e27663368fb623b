"""Chargebacks, and the payments from Stripe that are not booked."""

from __future__ import annotations

from datetime import datetime

from pydantic import Field

from oceanway.client.models.accounts import EntryDate
from oceanway.client.models.fields import Id, Name, Number, PositiveAmount, RequestBody, ResponseBody


class Chargeback(RequestBody):
    """Cash that a bank has taken back."""

    amount: PositiveAmount
    reference: Name = Field(description="Identifies the dispute. Each reference is posted once per tenant.")
    top_up: Name | None = Field(default=None, description="The reference of a top-up, which then limits the amount.")
    occurred_at: EntryDate = None


class ChargebackReversal(RequestBody):
    """A dispute that was won."""

    reference: Name = Field(description="The reference of the chargeback.")
    occurred_at: EntryDate = None


class Booking(RequestBody):
    """Where a kept payment goes."""

    account: Id
    amount: PositiveAmount | None = Field(
        default=None, description="The top-up, in the account's currency. By default the price of the checkout's items."
    )


class UnbookedPayment(ResponseBody):
    """A payment from Stripe that needs an operator."""

    id: str = Field(description="Stripe's ID, usually of the payment intent.")
    tenant: str
    account: str | None = Field(description="The account that its checkout names.")
    amount: Number | None
    currency: str | None
    cause: str
    reported_at: datetime = Field(description="When its last event arrived.")
