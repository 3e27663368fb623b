"""The background work on balances: expires promotional credit, and raises low-balance alerts."""

import time
from typing import Final

from oceanway.api.store import Session, call
from oceanway.contracts import money
from oceanway.contracts.alerts import BalanceLow
from seapost import prepare
from seapost.internal import SyncPool, get_logger

SWEEP_SECONDS: Final = 60.0

_log = get_logger(__name__)


class BalanceWatch:
    """Any number can run at once.

    Args:
        has_webhook: without one, alerts stay armed, and are sent once it is configured.
    """

    def __init__(self, billing: SyncPool, *, has_webhook: bool) -> None:
        self._billing = billing
        self._has_webhook = has_webhook
        self._sweep_at = 0.0

    def step(self, limit: int) -> int:
        """Visit up to `limit` accounts for each job, and return the larger count."""
        is_sweep = time.monotonic() >= self._sweep_at
        with self._billing.connection() as connection:
            with connection.transaction():
                visited: int = call(connection, "credit_expire_v1", limit, is_sweep)[0]["value"]
            if is_sweep and visited < limit:
                self._sweep_at = time.monotonic() + SWEEP_SECONDS
            if not (self._has_webhook or is_sweep):
                return visited
            with connection.transaction(force_rollback=not self._has_webhook):
                rows = call(connection, "alert_claim_v1", limit)
                if rows and not self._has_webhook:
                    _log.warning("low_balance_not_sent", accounts=len(rows), reason="webhook.url is not set")
                    return visited
                for row in rows:
                    amounts = {name: money.text(row[name]) for name in ("balance", "threshold")}
                    event = BalanceLow(**Session(connection, row["tenant"]).shown(row, "account") | amounts)
                    call(connection, "alert_append_v1", prepare(event).envelope)
        return max(visited, len(rows))
