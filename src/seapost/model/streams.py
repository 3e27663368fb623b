"""What a subscriber reports about a stream."""

from __future__ import annotations

from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from typing import Final, Literal

State = Literal["gap", "rejected", "version_not_routed", "stopped", "paused", "silent", "unordered", "ok"]

_ADVICE: Final[dict[State, str]] = {
    "gap": "Messages are missing. At each producer, run `seapost stream republish DESTINATION{since} --case ID`.",
    "rejected": "Messages could not enter the outbox; `seapost stream status {stream}` lists them.",
    "version_not_routed": "Events wait for a route to their version; route it, or declare it without a route.",
    "stopped": "No process reads the broker; check the dispatcher and its log.",
    "paused": "Intake waits for a destination's backlog to shrink.",
    "silent": "A producer sends no heartbeat, so a loss would go unnoticed; check its dispatcher.",
    "unordered": "A destination needs order, but a producer's route to the stream lacks ordered=True.",
    "ok": "",
}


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

    @property
    def advice(self) -> str:
        """What the state means and what to do; empty for `ok`."""
        since = f" --since {_text(self.republish_since)}" if self.republish_since else ""
        return _ADVICE[self.state].format(stream=self.stream, since=since)

    def to_json(self) -> dict[str, object]:
        """The fields in camel case, with times as text."""
        return {
            name.partition("_")[0] + name.partition("_")[2].title(): _text(one) if isinstance(one, datetime) else one
            for name, one in asdict(self).items()
        }


def _text(moment: datetime) -> str:
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
