"""What a subscriber reports about a stream."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from typing import Final, Literal

NAME: Final = r"^[a-z][a-z0-9_.-]{0,99}$"
"""Of a stream, a subscriber or a producer."""

State = Literal[
    "gap", "forked", "late", "rejected", "version_not_routed", "stopped", "paused", "silent", "unordered", "ok"
]

_DISMISS: Final = "`seapost stream dismiss {stream} %s --case ID`"
_ADVICE: Final[dict[State, str]] = {
    "gap": "Messages are missing. At each producer, run "
    "`seapost stream republish DESTINATION --subscriber {subscriber}{since} --case ID`. "
    f"If no producer has them any more, give them up here with {_DISMISS % 'gaps'}.",
    "forked": "A restored producer has lost events that it had published; `seapost stream status {stream}` lists their "
    f"keys. Correct those, then let them go on with {_DISMISS % 'forked'}.",
    "late": "Events are older than what an ordered destination has been given; `seapost stream status {stream}` lists "
    f"their keys. Skip them with {_DISMISS % 'late'}, or deliver them out of order with {_DISMISS % 'order'}.",
    "rejected": "Messages could not enter the outbox; `seapost stream status {stream}` lists them. "
    f"When you have dealt with them, run {_DISMISS % 'rejected'}.",
    "version_not_routed": "Events wait for a route to their version; route it, or declare it without a route.",
    "stopped": "No process reads the broker; check the dispatcher and its log. "
    f"If the subscription has ended, run {_DISMISS % 'stopped'}.",
    "paused": "Intake waits for a destination's backlog to shrink.",
    "silent": "A producer sends no heartbeat, so a loss would go unnoticed; check its dispatcher.",
    "unordered": "A destination needs order, but a producer's route to the stream lacks ordered=True.",
    "ok": "",
}


def ambiguity(stream: str, types: Sequence[str]) -> str:
    """The warning for a subscription that does not say whether it takes the types that its database publishes."""
    return (
        f"This database publishes {', '.join(types)} to the stream, and also handles other producers' events of these "
        f"types. List the types to take in subscriptions.{stream}.event_types."
    )


@dataclass(frozen=True, slots=True)
class SubscriptionStatus:
    """One row of `seapost.stream_subscriptions`.

    Attributes:
        state: the worst problem, or `ok`.
        start_at: None for the beginning.
        checked_at: the last read of the broker.
        lag: about how many messages wait in the broker; None if it cannot be read.
        missing_events, missing_manifests: overdue. A missing manifest stands for an unknown number of events.
        awaited: listed events and manifests that have not arrived, and are not overdue yet.
        held: events that have arrived and are not in the outbox yet.
        unlisted: held events whose manifest is overdue.
        unrouted_versions: held events whose type is routed, but not in their version.
        republish_since: where a repair must begin; None for the beginning.
        late: held events that are older than what an ordered destination has been given.
        forked_keys: keys with events that a restored producer has lost.
        unheard_producers: the names in the setting `producers` that no heartbeat has had.
        ambiguous_types: taken only by default, although this database publishes them to the stream itself.
    """

    stream: str
    subscriber: str
    state: State
    start_at: datetime | None
    checked_at: datetime
    lag: int | None
    producers: int
    silent_producers: int
    missing_events: int
    missing_manifests: int
    awaited: int
    held: int
    unlisted: int
    unrouted_versions: int
    rejected: int
    republish_since: datetime | None
    late: int = 0
    forked_keys: int = 0
    unheard_producers: Sequence[str] = ()
    ambiguous_types: Sequence[str] = ()

    @property
    def advice(self) -> str:
        """What the state means and what to do, and any warning; empty for `ok` without one."""
        since = f" --since {_text(self.republish_since)}" if self.republish_since else ""
        parts = [_ADVICE[self.state].format(stream=self.stream, subscriber=self.subscriber, since=since)]
        if self.state == "silent" and self.unheard_producers:
            names, setting = ", ".join(self.unheard_producers), f"subscriptions.{self.stream}.producers"
            parts.append(f"Expected and not heard: {names}. If one is gone, remove it from {setting}.")
        if self.state == "silent" and self.silent_producers:
            parts.append(f"If it is gone, run {_DISMISS % 'silent'}.".format(stream=self.stream))
        if self.ambiguous_types:
            parts.append(ambiguity(self.stream, self.ambiguous_types))
        return " ".join(filter(None, parts))

    def to_json(self) -> dict[str, object]:
        """The fields in camel case, with times as text."""
        return {
            name.partition("_")[0] + name.partition("_")[2].title(): _text(one) if isinstance(one, datetime) else one
            for name, one in asdict(self).items()
        }


def _text(moment: datetime) -> str:
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
