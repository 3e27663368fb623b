"""Stores the read results that a projection used, so that a rebuild does not call other services (AMB-39)."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Protocol

from oceanway.contracts.base import Contract
from oceanway.contracts.reads import ReadOperation
from oceanway.pipeline.operations import store_sources
from oceanway.pipeline.reads.errors import OwnerUnreadable

if TYPE_CHECKING:
    from psycopg import Connection

    from seapost.contracts import Quad


@dataclass(frozen=True, slots=True)
class Answered:
    """A read request and its result, both as canonical text, with the quad of the record that was found."""

    operation: str
    purpose: str
    quad: Quad
    arguments: bytes
    answer: bytes

    def identity(self) -> dict[str, str]:
        """The key of the stored result."""
        return {
            "operation": self.operation,
            "purpose": self.purpose,
            "ref": self.quad.ref,
            "schemaVersion": self.quad.schema_version,
            "digestAlgorithmVersion": self.quad.digest_algorithm_version,
            "digest": self.quad.digest,
        }


class Sessions(Protocol):
    """A source of connections, such as a pool."""

    def connection(self) -> AbstractContextManager[Connection[Any]]:
        """A connection for one call."""
        ...


class KeptAnswers:
    """A `Reader` that returns the results stored with the projection, without calling another service.

    Args:
        sessions: connections to the operations database, with the consumer's role.
    """

    def __init__(self, sessions: Sessions) -> None:
        self._sessions = sessions

    def call[A: Contract, R: Contract](self, operation: ReadOperation[A, R], arguments: Sequence[A]) -> list[R]:
        """One stored result for each of the arguments, in order.

        Raises:
            OwnerUnreadable: a request has no stored result.
        """
        with self._sessions.connection() as connection:
            found = store_sources.read_results(
                connection,
                operation=operation.name,
                purpose=operation.purpose,
                arguments=[one.canonical() for one in arguments],
            )
        answers: list[R] = []
        for answer in found:
            if answer is None:
                raise OwnerUnreadable(operation.audience, operation.name, "no response was stored")
            answers.append(operation.answer.decode(answer))
        return answers
