"""Chargebacks, and the payments from Stripe."""

from datetime import datetime

from pydantic import Field

from oceanway.wire.accounts import EntryDate
from oceanway.wire.fields import Id, Name, Number, PositiveAmount, RequestBody, ResponseBody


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
        default=None, description="Cash and credit, in the account's currency. By default the price of the items."
    )
    top_up: Name | None = Field(default=None, description="The top-up that has already credited the payment.")
    separate: bool = Field(default=False, description="The entries that were posted by hand are not Stripe's refunds.")


class Payment(ResponseBody):
    """A payment from Stripe. `top_up` and `credit` are in the account's currency, the other amounts in `currency`."""

    id: str
    paid_at: datetime
    account: str | None
    currency: str | None
    paid: Number | None = Field(description="With tax. Null if Stripe has reported only its refunds or disputes.")
    tax: Number | None = Field(description="Null if no stored event states it, like `discount`.")
    discount: Number | None
    refunded: Number = Field(description="So far, without refunds that failed.")
    disputed: Number = Field(description="So far, without disputes that were won.")
    top_up: Number | None = Field(description="The cash that was booked.")
    credit: Number = Field(description="The promotional credit that was granted for the discount.")
    status: str = Field(description="`booked`, or why it needs an operator.")


class UnbookedPayment(ResponseBody):
    """A payment from Stripe that needs an operator."""

    id: str = Field(description="Stripe's ID, usually of the payment intent.")
    tenant: str
    account: str | None = Field(description="The account that its checkout names.")
    amount: Number | None
    currency: str | None
    cause: str
    reported_at: datetime = Field(description="When its last event arrived.")
