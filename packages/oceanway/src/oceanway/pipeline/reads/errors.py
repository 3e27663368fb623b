"""The errors of reads between services."""

from typing import Final

from seapost.errors import Retry
from seapost.model import ErrorCode

ITEM_STATUSES: Final = frozenset({400, 413, 500})
"""HTTP statuses that one item of a call can cause."""


class OwnerUnreadable(Retry):
    """The service could not be read; the work that needs the result is retried later (AMB-35).

    As a Seapost `Retry`, it fails a delivery as retryable with the code `owner_unreadable`, which never counts towards
    a configured maximum of attempts (AMB-18).

    Attributes:
        owner: the service that was called.
        operation: the read's wire name.
        is_outage: no single item caused the failure, so a smaller call would fail too.
    """

    def __init__(self, owner: str, operation: str, reason: str, *, is_outage: bool = True) -> None:
        self.is_outage = is_outage
        self.owner = owner
        self.operation = operation
        super().__init__(f"{owner} could not be read by {operation}: {reason}", code=ErrorCode.OWNER_UNREADABLE)


class ReadRefused(OwnerUnreadable):
    """The service rejected the call's token, format or operation; the reason names the violated rule."""


class CallRefused(Exception):
    """Raised in the called service to reject a whole call.

    Attributes:
        status: HTTP status.
        problem: the problem type, one of `seapost.server.problems.TITLES`.
        reason: a description of the violated rule, without any value from the call.
    """

    def __init__(self, status: int, problem: str, reason: str) -> None:
        self.status = status
        self.problem = problem
        self.reason = reason
        super().__init__(reason)
