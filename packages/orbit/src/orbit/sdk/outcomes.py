"""The exceptions with which a handler of `TaskRunner` chooses its outcome."""

from typing import Literal


class TaskFailed(Exception):
    """Raised by a handler to fail its attempt deliberately.

    Args:
        result: any JSON value, delivered to subscribers.
        retryable: run the task again if it has attempts left.
        effect: `none` if the handler changed nothing, `unknown` if it may have.
    """

    def __init__(
        self, result: object = None, *, retryable: bool = False, effect: Literal["none", "unknown"] = "none"
    ) -> None:
        super().__init__()
        self.result = result
        self.retryable = retryable
        self.effect: Literal["none", "unknown"] = effect


class TaskCancelled(Exception):
    """Raised by a handler that has stopped cleanly, leaving nothing half done. Its task ends as `cancelled`.

    If only the runner's shutdown or a timeout interrupted the handler, the task is retried instead.
    """
