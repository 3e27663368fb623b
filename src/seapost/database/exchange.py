"""Sends a statement in one round trip with the BEGIN before it or the COMMIT after it, through libpq's pipeline mode.

psycopg's own pipeline costs as much CPU as the round trips that it saves, and a cursor as much as a short statement.
Only the statements that run for every event come this way, and only on our own direct connections.
"""

from collections.abc import Sequence
from functools import cache
from typing import Any, Final

from psycopg import BaseConnection, OperationalError
from psycopg.abc import PQGen
from psycopg.adapt import PyFormat, Transformer
from psycopg.errors import InvalidSqlStatementName, error_from_result
from psycopg.pq import ExecStatus, Format
from psycopg.pq.abc import PGconn, PGresult
from psycopg.waiting import Wait

_FAILED: Final = int(ExecStatus.FATAL_ERROR)

Rows = list[tuple[Any, ...]]


@cache
def numbered(query: str) -> str:
    """The query with the server's own placeholders."""
    return query.replace("%b", "%s") % tuple(f"${number + 1}" for number in range(query.count("%")))


class Exchange:
    """The prepared statements of one connection.

    Attributes:
        begins: a transaction is about to start, so BEGIN precedes the next statement.
        prepared: the statements that this object has prepared. psycopg may deallocate them all after a rollback.
        is_committed: the last statement was followed by a COMMIT, which succeeded.
    """

    def __init__(self, connection: BaseConnection[Any]) -> None:
        self.begins = False
        self.prepared: set[bytes] = set()
        self.is_committed = False
        self._pgconn = connection.pgconn
        self._transformer = Transformer(connection)
        self._names: dict[object, bytes] = {}

    def run(self, query: str, arguments: Sequence[object], *, commit: bool) -> PQGen[Rows]:
        """The exchange, for the connection's `wait`. Without `commit`, the statement must start its transaction."""
        before, self.begins = [b"BEGIN"] if self.begins else [], False
        try:
            return (yield from self._run(before, query, arguments, commit=commit))
        except InvalidSqlStatementName:
            self.prepared.clear()
            if commit:
                raise
        return (yield from self._run(before and [b"ROLLBACK", *before], query, arguments, commit=False))

    def _run(self, before: list[bytes], query: str, arguments: Sequence[object], *, commit: bool) -> PQGen[Rows]:
        pgconn, transformer, position = self._pgconn, self._transformer, len(before)
        values = transformer.dump_sequence(arguments, [PyFormat.BINARY] * len(arguments))
        name = self._names.setdefault((query, transformer.types), b"seapost_%d" % len(self._names))
        pgconn.enter_pipeline_mode()
        for command in before:
            pgconn.send_query_params(command, None)
        if name not in self.prepared:
            if before:  # nothing has shown that the others still exist, and the one before COMMIT gets no second try
                self.prepared.clear()
            pgconn.send_close_prepared(name)
            pgconn.send_prepare(name, numbered(query).encode(), transformer.types)
            position += 2
        pgconn.send_query_prepared(name, values, transformer.formats, Format.BINARY)
        if commit:
            pgconn.send_query_params(b"COMMIT", None)
        pgconn.pipeline_sync()
        result = (yield from _results(pgconn, position + 1 + commit))[position]
        self.prepared.add(name)
        self.is_committed = commit
        transformer.set_pgresult(result)
        rows: Rows = transformer.load_rows(0, result.ntuples, tuple)
        transformer.set_pgresult(None)  # an idle connection keeps no envelopes
        return rows


def _results(pgconn: PGconn, commands: int) -> PQGen[list[PGresult]]:
    """One result for each command. The first error is raised only when the pipeline has ended, or is broken."""
    results: list[PGresult] = []
    lost = None
    try:
        while pgconn.flush():
            yield Wait.RW
            pgconn.consume_input()
        for _ in range(2 * commands + 1):  # None follows each command's result, and the end of the pipeline is last
            while pgconn.is_busy():
                yield Wait.R
                pgconn.consume_input()
            if (result := pgconn.get_result()) is not None:
                results.append(result)
        pgconn.exit_pipeline_mode()
    except OperationalError as error:
        lost = error
    for result in results:
        if result.status == _FAILED:
            raise error_from_result(result)
    if lost is not None or len(results) <= commands:
        raise lost or OperationalError("the connection was lost")
    return results
