"""The feature gate that lets a finalization conflict open a reconciliation case (CASE-24, CASE-25, REF-43).

The gate starts closed: a conflict then leaves its work item pending (AMB-51), and the database refuses new cases.
Cases that are already open can still be resolved.
"""

from typing import Any, Final

from psycopg import Connection

from oceanway.pipeline.billing import store_finalization as store

ROUTES: Final = ("request", "preview", "approval", "jit", "candidate", "decision", "grant")
COMMAND_CHAIN: Final = (*ROUTES, "decision_store", "command_handler")
"""The parts of the resolution workflow, which the gate stores. Every installation has all of them."""


def open_gate(connection: Connection[Any], *, actor: str) -> None:
    """Enable case creation."""
    store.set_gate(connection, enabled=True, command_chain=COMMAND_CHAIN, actor=actor)


def close_gate(connection: Connection[Any], *, actor: str) -> None:
    """Disable case creation."""
    store.set_gate(connection, enabled=False, command_chain=store.read_gate(connection).command_chain, actor=actor)
