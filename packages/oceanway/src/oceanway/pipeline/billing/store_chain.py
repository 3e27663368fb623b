"""Checks billing's half of the settlement chain, from billing's database alone (ORD-08)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple

if TYPE_CHECKING:
    from psycopg import Connection

_CHAIN: Final = """
select receipts, watermarks, without_receipt, awaiting_finalization, pending_verification, blocked, caught_up, behind,
    unfinished_works
from billing.settlement_chain"""


class BillingChain(NamedTuple):
    """Billing's progress on the settlement inputs that it has accepted, from one snapshot.

    Attributes:
        receipts: the catch-up consumer's receipts, one for each accepted input.
        watermarks: charge dimensions with a newest known input.
        without_receipt: watermarks whose input has no receipt.
        awaiting_finalization, pending_verification, blocked, caught_up: watermarks by the state of their fence.
        behind: dimensions marked as caught up whose last evaluated input differs from their watermark.
        unfinished_works: catch-up work items without a Finish, except those superseded before they were started.
    """

    receipts: int
    watermarks: int
    without_receipt: int
    awaiting_finalization: int
    pending_verification: int
    blocked: int
    caught_up: int
    behind: int
    unfinished_works: int

    @property
    def is_complete(self) -> bool:
        """Whether billing has evaluated every input that it has accepted."""
        is_idle = self.caught_up == self.watermarks and not self.unfinished_works
        return is_idle and not (self.without_receipt or self.behind)


def settlement_chain(connection: Connection[Any]) -> BillingChain:
    """Read the counts. Needs the auditor role, and changes nothing."""
    [row] = connection.execute(_CHAIN)
    return BillingChain(*row)
