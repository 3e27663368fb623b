"""Charges open exposures once their account covers them, without an operator (REF-50).

Each charge is a late command whose actor is `ACTOR`. It needs no signed grant, because it takes only what the account
both owes and has, which the commit checks under the account's lock. An operator's command for the same revision has
the same operation ID, so only one of the two is applied.
"""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final

from psycopg import Connection

from oceanway.contracts.errors import NotCovered, OwnerConflict, Stale
from oceanway.contracts.facts.transitions import LateSettlementCommand, late_settlement_operation_id
from oceanway.contracts.identity import det
from oceanway.contracts.money import text
from oceanway.pipeline.billing import store_settlement as store
from oceanway.pipeline.billing.late_commands.command import command_documents, dimension_of
from oceanway.pipeline.works.isolation import is_connection_lost
from seapost.internal import get_logger, write_timestamp

if TYPE_CHECKING:
    from seapost.internal import SyncPool

ACTOR: Final = "oceanway.debt-collector"

_log = get_logger(__name__)


class DebtCollector:
    """Charges each account's cases whole and oldest first. Any number of collectors can run at once."""

    def __init__(self, pool: SyncPool) -> None:
        self._pool = pool

    def step(self, limit: int) -> int:
        """Charge up to `limit` cases, and return how many. An error holds up only its account, and is raised last."""
        with self._pool.connection() as connection:
            covered = store.covered_cases(connection, limit)
        charged = 0
        stopped: dict[str, Exception | None] = {}
        for case_ref, account, revision in covered:
            if account in stopped:
                continue
            try:
                with self._pool.connection() as connection, connection.transaction():
                    _charge(connection, case_ref, revision)
                charged += 1
            except NotCovered, OwnerConflict, Stale:  # the balance or the case changed after it was listed
                stopped[account] = None
            except Exception as error:
                if is_connection_lost(error):
                    raise
                _log.error("debt_not_collected", case=case_ref, exc_info=error)
                stopped[account] = error
        for failure in filter(None, stopped.values()):
            raise failure
        return charged


def _charge(connection: Connection[Any], case_ref: str, revision: int) -> None:
    operation, now = late_settlement_operation_id(case_ref, revision), write_timestamp(datetime.now(UTC))
    dimension = dimension_of(store.read_command_state(connection, case_ref, operation))
    if (dimension.case_ref, dimension.revision) != (case_ref, revision):
        raise Stale
    command = LateSettlementCommand.assemble(
        late_settlement_command_ref=det("late_settlement_command", ACTOR, operation),
        **dimension.identity,
        logical_operation_id=operation,
        case_ref=case_ref,
        action="charge",
        actor_workforce_principal_id=ACTOR,
        expected_state_revision=revision,
        exposure_amount=text(dimension.money.exposure),
        requested_at=now,
    )
    # The command is its own authorization, so the result names it in place of a grant.
    authority = command.quad()
    result, exposure, envelopes = command_documents(dimension, command, authority, authority.ref, now)
    store.collect_debt(connection, result=result, exposure=exposure, envelopes=envelopes)
