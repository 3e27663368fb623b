"""Explains why a subscription, queue or task is not moving, for `orbit events status` and the console (OPS-06)."""

from typing import Final, NamedTuple

from orbit.model.states import RERUN_STATES
from orbit.store.inspection import Queue, Task
from orbit.store.status import SubscriptionRecord

UNCLAIMED_SECONDS: Final = 60


class Diagnosis(NamedTuple):
    """A state, its tone in the console, its cause, and what to do about it."""

    label: str
    tone: str
    cause: str
    remedy: str = ""

    @property
    def needs_attention(self) -> bool:
        """Whether the overview and `status` list it."""
        return self.tone in ("warn", "bad")


_REBIND: Final = "Give it a valid credential with `orbit subscriptions rebind`."
_SUBSCRIPTIONS: Final[dict[str | None, Diagnosis]] = {
    None: Diagnosis("moving", "good", "Deliveries were acknowledged in the last minute, and more remain."),
    "IDLE": Diagnosis("idle", "good", "Every result is acknowledged."),
    "AWAITING_ACK": Diagnosis("awaiting ack", "info", "Deliveries were sent and are not acknowledged yet."),
    "WINDOW_FULL": Diagnosis(
        "window full",
        "warn",
        "The window is full of unacknowledged deliveries.",
        "If this lasts, look for a slow or failing handler.",
    ),
    "BACKOFF": Diagnosis(
        "backing off", "warn", "Some deliveries failed and wait for a retry.", "Read the consumer's log."
    ),
    "NOT_PULLED": Diagnosis(
        "not pulled", "bad", "Results are ready, but no consumer claimed any in the last minute.", "Start the consumer."
    ),
    "PAUSED": Diagnosis("paused", "warn", "Its owner paused it.", "Resume it with the owning credential."),
    "HISTORY_EXPIRED": Diagnosis(
        "history expired",
        "bad",
        "Its cursor is before the retained history.",
        "Close it with `orbit subscriptions close`, reconcile the missed results, and create a new one.",
    ),
    "JOURNAL_BEHIND": Diagnosis(
        "journal behind",
        "bad",
        "The journal ends before its cursor, as after an incomplete restore, so it would skip new results.",
        "Stop the servers, restore the whole database from one backup, and run `orbit doctor`.",
    ),
    "DISABLED": Diagnosis(
        "disabled", "", "It predates the result journal.", "Free its slot with `orbit subscriptions close`."
    ),
    "credential_revoked": Diagnosis("access denied", "bad", "Its credential was revoked.", _REBIND),
    "credential_expired": Diagnosis("access denied", "bad", "Its credential has expired.", _REBIND),
    "namespace_disabled": Diagnosis(
        "access denied", "bad", "Its namespace is disabled.", "Run `orbit namespaces enable`."
    ),
    "application_disabled": Diagnosis(
        "access denied", "bad", "Its application is disabled.", "Run `orbit applications enable`."
    ),
}


def of_subscription(one: SubscriptionRecord) -> Diagnosis:
    """The explanation of a subscription's `reason`."""
    match one.reason:
        case "ACCESS_DENIED":
            return _SUBSCRIPTIONS[one.denied]
        case "EXHAUSTED" | "WINDOW_FULL" if one.expired:
            cause = f"{_deliveries_have(one.expired)} no attempts left."
            remedy = "Fix the consumer, then retry in the console or with `orbit subscriptions retry`."
            if one.reason == "WINDOW_FULL":
                return Diagnosis("window full", "bad", f"The window is full, and {cause}", remedy)
            return Diagnosis("attempts exhausted", "bad", cause, remedy)
        case "FAILING":
            cause = f"{_deliveries_have(one.failed)} failed or timed out, and none was acknowledged in the last minute."
            remedy = "Read the consumer's log: its handler raises, or takes longer than the lease of 30 seconds."
            return Diagnosis("failing", "bad", cause, remedy)
        case "NOT_PULLED" if one.overdue:
            cause = f"{_deliveries_have(one.overdue)} an expired lease, and the consumer has been silent for a minute."
            return Diagnosis("not pulled", "bad", cause, "Restart the consumer: it hangs or has crashed.")
        case _:
            return _SUBSCRIPTIONS[one.reason]


def _deliveries_have(count: int) -> str:
    return f"{count:,} {'delivery has' if count == 1 else 'deliveries have'}"


_ATTEMPTS: Final[dict[str | None, Diagnosis]] = {
    "FAILED": Diagnosis("handler failed", "bad", "The handler failed in the last attempt."),
    "EXPIRED": Diagnosis(
        "lease lost",
        "warn",
        "The worker stopped renewing its lease.",
        "It crashed, was killed or lost its connection, and may still be running the task.",
    ),
    "ABANDONED": Diagnosis(
        "cancelled while running",
        "warn",
        "The task was cancelled while it ran.",
        "Its worker may still be running it. Unless that reports an outcome, the task stays in review.",
    ),
}


def of_task(one: Task) -> Diagnosis | None:
    """Why a task is in `needs_review` or `failed`; None in other states."""
    if one.is_resolved:
        earlier = f"{found.cause} " if (found := _ATTEMPTS.get(one.attempt_state)) else ""
        cause = f"{earlier}The task was then reviewed and resolved as failed."
        return Diagnosis("resolved", "info", cause, "A bulk rerun leaves it out.")
    if one.state == "needs_review" and one.attempt_state is None:
        return Diagnosis("rerun cancelled", "warn", "Its rerun was cancelled, so the earlier outcome is still unknown.")
    return _ATTEMPTS.get(one.attempt_state) if one.state in RERUN_STATES else None


def of_queue(one: Queue) -> Diagnosis:
    """Whether workers are claiming the queue's tasks."""
    if not one.namespace_enabled:
        return Diagnosis("disabled", "warn", "Its namespace is disabled.", "Run `orbit namespaces enable`.")
    if not one.enabled:
        return Diagnosis("disabled", "warn", "Tasks cannot be submitted or claimed.", "Run `orbit queues enable`.")
    if one.queued and one.running >= one.max_running:
        remedy = "Raise it with `orbit queues update`."
        return Diagnosis("at limit", "info", "Tasks are waiting at the concurrency limit.", remedy)
    if not one.running and (one.waiting_seconds or 0) > UNCLAIMED_SECONDS:
        cause = "A task has been ready for over a minute, and none is running."
        return Diagnosis("not claimed", "bad", cause, "Check that a worker serves this queue.")
    if one.queued or one.running:
        return Diagnosis("active", "good", "Tasks are queued or running.")
    if one.needs_review:
        return Diagnosis(
            "awaiting review",
            "info",
            "Tasks wait for an operator.",
            "Use the console, `orbit tasks rerun` or `orbit tasks resolve`.",
        )
    return Diagnosis("idle", "good", "No task is queued or running.")
