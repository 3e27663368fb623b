"""Permanently rejects an event that contradicts stored data, with the code `identity_conflict`."""

from collections.abc import Generator
from contextlib import contextmanager

from oceanway.contracts.errors import OwnerConflict
from seapost.errors import Reject
from seapost.model import ErrorCode


def refuse(reason: str) -> Reject:
    """The outcome for an event that contradicts its producer's records or the projection."""
    return Reject(reason, code=ErrorCode.IDENTITY_CONFLICT)


@contextmanager
def refusing() -> Generator[None]:
    """Convert a conflict that the database reports into that outcome."""
    try:
        yield
    except OwnerConflict as conflict:
        raise refuse(str(conflict)) from conflict
