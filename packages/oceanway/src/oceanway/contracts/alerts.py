"""The events that OceanWay sends to the seller's webhook. They are routed only where one is configured."""

from typing import Final

from seapost import Event

WEBHOOK: Final = "seller_webhook"
"""The name of the destination, in billing's database."""


class BalanceLow(Event, type="account.balance.low@1", producer="billing"):
    """An account's balance has fallen below its threshold. Amounts are decimal text."""

    tenant: str
    account: str
    currency: str
    balance: str
    threshold: str
