"""Computes how a newer input changes the amounts of a finalized dimension. Pure (REF-50).

The input's cost is compared with the settled and waived amounts together; an open exposure counts as neither.
A decrease reduces the waived amount before it refunds money, so that nothing is forgiven twice. An increase that the
account cannot cover is not posted, but becomes an open exposure, until it is charged or waived.
"""

from dataclasses import dataclass
from decimal import Decimal
from typing import Final, Literal

from oceanway.contracts.money import exact

ZERO: Final = Decimal(0)

Kind = Literal["adjust", "request_open", "resolve"]


@dataclass(frozen=True, slots=True)
class Money:
    """The amounts of a dimension.

    Attributes:
        settled: charged to the account.
        waived: waived by an operator's command; never negative.
        exposure: the open exposure; zero when there is none.
    """

    settled: Decimal
    waived: Decimal
    exposure: Decimal


@dataclass(frozen=True, slots=True)
class Change:
    """The effect of a newer input.

    Attributes:
        booked: the amount charged to the account now; negative for a refund.
        waived, exposure: the new values.
        covers: whether the account covered `claim`; None if the decision does not depend on that.
        claim: the amount that the account would have to cover.
    """

    kind: Kind
    booked: Decimal
    waived: Decimal
    exposure: Decimal
    covers: bool | None
    claim: Decimal


def evaluate(money: Money, target: Decimal, available: Decimal) -> Change | None:
    """Return the change that brings the dimension to `target`, or None if none is needed.

    Args:
        target: the input's cost; at least zero.
        available: the account's available funds.
    """
    with exact():
        difference = target - money.settled - money.waived
        if difference <= ZERO:
            return _decrease(money, -difference)
    if available >= difference:
        kind: Kind = "resolve" if money.exposure else "adjust"
        return Change(kind, difference, money.waived, ZERO, covers=True, claim=difference)
    if difference == money.exposure:
        return None
    kind = "adjust" if money.exposure else "request_open"
    return Change(kind, ZERO, money.waived, difference, covers=False, claim=difference)


def _decrease(money: Money, decrease: Decimal) -> Change | None:
    """Reduce the waived amount first, refund the rest, and close any exposure."""
    if not decrease and not money.exposure:
        return None
    taken_back = min(money.waived, decrease)
    kind: Kind = "resolve" if money.exposure else "adjust"
    return Change(kind, taken_back - decrease, money.waived - taken_back, ZERO, covers=None, claim=ZERO)
