"""The event that records what Stripe has reported. It is declared only where Stripe is configured, and has no route."""

from typing import Literal

from seapost import Event

Kind = Literal["paid", "unpaid", "failed", "refund", "refund_total", "dispute", "unreadable"]


class PaymentReported(Event, type="payment.reported@1", producer="billing"):
    """One of Stripe's events, without personal data. The table `api.payment_event` describes the fields."""

    stripe_event: str
    payment_id: str
    kind: Kind
    subject: str
    created_at: str
    currency: str | None = None
    amount: str | None = None
    price: str | None = None
    discount: str | None = None
    tax: str | None = None
    named_by: Literal["metadata", "reference", "nothing"] | None = None
    obstacle: str | None = None
    stage: int = 0
    subject_created_at: str | None = None
