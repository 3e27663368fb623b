"""The declaration of an application's functions for webhook endpoints (WHK-02).

A destination can send each event to another URL. For example, `find` reads the customer's URL and secret from the
application's table, and `on_gone` disables that row when the URL answers 410 Gone. This module only checks the
functions, and `endpoints/finder.py` runs them.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass
from typing import TYPE_CHECKING, Any, Final

from seapost.inbox.drivers import AsyncTransactions, Transactions
from seapost.inbox.handlers.handler import count_arguments, is_async
from seapost.inbox.handlers.signatures import signature_of
from seapost.model.errors import InvalidSetting

if TYPE_CHECKING:
    from seapost.transport.webhook_endpoint import WebhookEndpoint

TIMEOUT_SECONDS_MAX: Final = 3_600


@dataclass(frozen=True, slots=True, eq=False)
class EndpointLookup:
    """Finds the webhook endpoint of each event, at each attempt; for `Destination(name, webhook=...)`.

    The functions are both synchronous or both `async def`. Like handlers, they get a transaction that they must not
    end.

    Attributes:
        find: takes `(transaction, event)` or `(transaction, event, received)`, and returns a `WebhookEndpoint`. After
            None or an exception the delivery is retried; `Reject` quarantines it, and `Retire` ends it.
        on_gone: takes `(transaction, endpoint)` after the endpoint has answered 410, if `find` still returns its ID and
            URL. It runs at least once, because the delivery stays pending.
        transactions: an adapter from `seapost.adapters`. By default the transaction is a psycopg connection to the
            outbox database.
        timeout_seconds: the limit of one transaction.

    Raises:
        InvalidSetting: a function has the wrong signature or kind, or the timeout is out of range.
    """

    find: Callable[..., object]
    _: KW_ONLY
    on_gone: Callable[[Any, WebhookEndpoint], object] | None = None
    transactions: Transactions | AsyncTransactions | None = None
    timeout_seconds: float = 5.0

    def __post_init__(self) -> None:
        """Check the functions now, not at the first delivery."""
        try:
            count_arguments(self.find)
        except InvalidSetting, TypeError:
            rule = "must be a function of (transaction, event) or (transaction, event, received)"
            raise InvalidSetting(f"find: {rule}.") from None
        if self.on_gone is not None:
            try:
                signature_of(self.on_gone).bind(None, None)
            except TypeError:
                raise InvalidSetting("on_gone: must be a function of (transaction, endpoint).") from None
            if is_async(self.on_gone) != is_async(self.find):
                raise InvalidSetting("on_gone: must be `async def` exactly if find is.")
        if not isinstance(self.transactions, (AsyncTransactions if is_async(self.find) else Transactions) | None):
            raise InvalidSetting("transactions: must be an adapter that is asynchronous exactly if find is.")
        seconds = self.timeout_seconds
        if type(seconds) not in {int, float} or not 0 < seconds <= TIMEOUT_SECONDS_MAX:
            raise InvalidSetting(f"timeout_seconds: must be above 0 and at most {TIMEOUT_SECONDS_MAX}.")
