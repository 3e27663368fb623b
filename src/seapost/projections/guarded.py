"""The transaction in which a rebuild or a feed of observations runs mutations, guarded like an inbox transaction."""

from collections.abc import Callable, Generator
from contextlib import contextmanager
from typing import Any

from psycopg import Connection

from seapost.database.statement_monitor import ChangeScope
from seapost.inbox.failures import TransactionLost
from seapost.inbox.handlers.handler import require_finished
from seapost.inbox.link import Link, PsycopgTransaction, require_committed
from seapost.inbox.transactions.guard import DatabaseTraits, Guard, run_blocking
from seapost.store import inbox as store
from seapost.telemetry import sentry

Mutate = Callable[..., object]
"""Calls a mutation with the connection and the given arguments, and restores the parameters that it changed."""


@contextmanager
def guarded_transaction(
    connection: Connection[Any], consumer: str, traits: DatabaseTraits, *, is_shared: bool
) -> Generator[Mutate]:
    """Commit at the end of the block; a mutation that commits or rolls back fails instead.

    Raises:
        TransactionLost: a mutation ended the transaction.
        StateChanged: with `is_shared`, a function or trigger changed a parameter; apply the events separately.
    """
    link = Link(connection)
    guard = Guard(connection, link.monitor, traits, is_shared=is_shared)

    def mutate(mutation: Callable[..., object], *arguments: object) -> object:
        link.monitor.reset()
        with link.monitor.attached(connection), sentry.isolated():
            opened = PsycopgTransaction(connection, link)
            result = mutation(connection, *arguments)
            require_finished(result)
            opened.flush()
        if link.monitor.scope > ChangeScope.DATA:
            run_blocking(guard.restore(at_commit=False))
            if store.committed_at(connection) != started_at:
                raise TransactionLost
        return result

    with connection.transaction() as block:
        _, started_at = run_blocking(guard.begin(consumer, []))
        yield mutate
        run_blocking(guard.finish(consumer, []))
    require_committed(block)
