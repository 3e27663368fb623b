"""The `Reader` protocol, through which services read from each other, and its in-process implementation."""

from collections.abc import Iterable, Sequence
from itertools import islice
from typing import Protocol

import psycopg

from oceanway.contracts.base import Contract
from oceanway.contracts.reads import ReadOperation
from oceanway.pipeline.reads.call import ITEMS_MAX, decode_response, encode_request
from oceanway.pipeline.reads.errors import ITEM_STATUSES, CallRefused, OwnerUnreadable, ReadRefused
from oceanway.pipeline.reads.server import Serving
from seapost.errors import ContractError, InvalidSetting
from seapost.internal import get_logger
from seapost.transport import TokenSigner

__all__ = ["LocalReader", "OwnerUnreadable", "ReadRefused", "Reader"]


_log = get_logger("oceanway.pipeline.reads.client")


class Reader(Protocol):
    """Reads from other services. It is thread-safe."""

    def call[A: Contract, R: Contract](self, operation: ReadOperation[A, R], arguments: Sequence[A]) -> list[R]:
        """One result for each of the arguments, in order. Without arguments, no call is made.

        Raises:
            OwnerUnreadable: the call failed, and there are no partial results.
            ReadRefused: the service rejected the call.
        """
        ...


class LocalReader:
    """Reads from services in this process, with the same tokens, bytes and checks as over a network.

    Args:
        servings: the services that can be called.
        signer: the caller's identity.
    """

    def __init__(self, servings: Iterable[Serving], *, signer: TokenSigner) -> None:
        self._servings = {serving.owner: serving for serving in servings}
        self._signer = signer

    def call[A: Contract, R: Contract](self, operation: ReadOperation[A, R], arguments: Sequence[A]) -> list[R]:
        """See `Reader`."""
        serving = self._servings.get(operation.audience)
        if serving is None:
            raise InvalidSetting(f"No reader is configured for {operation.audience}.")
        return [answer for part in parts_of(arguments) for answer in _ask(serving, operation, part, self._signer)]


def _ask[A: Contract, R: Contract](
    serving: Serving, operation: ReadOperation[A, R], arguments: Sequence[A], signer: TokenSigner
) -> list[R]:
    owner, name = operation.audience, operation.name
    body = encode_request(operation, arguments, signer)
    try:
        answer = serving.answer(name, body)
    except CallRefused as refused:
        raise ReadRefused(owner, name, refused.reason, is_outage=refused.status not in ITEM_STATUSES) from None
    except Exception as error:
        _log.warning("read_failed", owner=owner, operation=name, exc_info=error)
        raise OwnerUnreadable(
            owner, name, "the service failed", is_outage=isinstance(error, psycopg.OperationalError)
        ) from error
    return answers_of(operation, answer, len(arguments))


def answers_of[A: Contract, R: Contract](operation: ReadOperation[A, R], body: bytes, count: int) -> list[R]:
    """Decode the results in a response. A result that violates its contract fails the call."""
    try:
        return decode_response(operation, body, count)
    except ContractError as error:
        reason = f"its response violates the contract: {error}"
        raise OwnerUnreadable(operation.audience, operation.name, reason, is_outage=False) from None


def parts_of[A: Contract](arguments: Sequence[A], size: int = ITEMS_MAX) -> Iterable[list[A]]:
    """Split the arguments into batches of at most `size` items."""
    rest = iter(arguments)
    while part := list(islice(rest, size)):
        yield part
