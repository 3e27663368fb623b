"""The response to a write request, with the status and body that the database produced."""

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Answer:
    """The response to a request or its replay (IDM-09).

    Attributes:
        status: HTTP status.
        body: compact JSON, sent unchanged because it contains the exact text of results (SRC-19).
        replayed: this is the stored response of an earlier request; nothing was changed.
    """

    status: int
    body: str
    replayed: bool


@dataclass(frozen=True, slots=True)
class Settled:
    """A response, and the queue whose pulls to wake after the commit.

    Attributes:
        wake_queue_id: queue that has a new result; None when there is none (WSS-17).
        application_ids: the application of each task that the transaction settled.
    """

    answer: Answer
    wake_queue_id: str | None
    application_ids: Sequence[str | None] = ()
