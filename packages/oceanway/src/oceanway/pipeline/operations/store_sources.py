"""The services' answers that are stored beside the projection (AMB-39)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

from oceanway.contracts.errors import translating
from seapost.internal import ByteaArray, call

if TYPE_CHECKING:
    from psycopg import Connection

_READ_RESULTS: Final = "select * from operations.query_read_result_v1(%t, %t, %b)"


def read_results(
    connection: Connection[Any], *, operation: str, purpose: str, arguments: Sequence[bytes]
) -> list[bytes | None]:
    """The stored answers to these questions, in order; None where there is none."""
    with translating():
        return [answer for (answer,) in call(connection, _READ_RESULTS, (operation, purpose, ByteaArray(arguments)))]
