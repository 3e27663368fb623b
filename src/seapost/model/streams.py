"""What a subscriber reports about a stream."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime
from typing import Final, Literal, NotRequired, TypedDict

NAME: Final = r"^[a-z][a-z0-9_.-]{0,99}$"
"""Of a stream, a subscriber or a producer."""

State = Literal[
    "start_unknown", "gap", "forked", "late", "rejected", "version_not_routed", "stopped", "paused", "blocked",
    "silent", "restored", "unordered", "unserved", "missed", "upstream", "disagreement", "ok",
]  # fmt: skip

_DISMISS: Final = "`seapost stream dismiss {stream} %s --case ID`"
_REPUBLISH: Final = "`seapost stream republish --stream {stream} --subscriber {subscriber}{since} --case ID`"
_PAUSE: Final = "First run `seapost destination pause {name}`, so that it sorts its history by revision."
_RESUME: Final = (
    "When nothing is missed, awaited or held, run `seapost destination resume {name}`. "
    "A key that it has already been given gets its history out of order."
)
_RETIRE: Final = "To give them up instead, run `seapost destination retire {name} --case ID`."
_ADVICE: Final[dict[State, str]] = {
    "start_unknown": "The broker knows {subscriber}, but this database does not, so intake takes nothing. After a "
    "restore, set subscriptions.{stream}.start to the time of the first start, and restart. To go without the earlier "
    f"events, run {_DISMISS % 'start'}.",
    "gap": f"Messages are missing. At each producer, run {_REPUBLISH}. "
    f"If no producer has them any more, give them up here with {_DISMISS % 'gaps'}.",
    "forked": "A restored producer has lost what it had published since its backup: events, cancellations or "
    "republications. Cancel again what it had cancelled. `seapost stream status {stream}` lists any keys that wait at "
    f"ordered destinations. Correct the keys of lost events, then go on with {_DISMISS % 'forked'}. "
    "If it is a second producer instead, this ends when the first is heard again.",
    "late": "Events are older than what an ordered destination has been given; `seapost stream status {stream}` lists "
    f"their keys. Skip them with {_DISMISS % 'late'}, or deliver them out of order with {_DISMISS % 'order'}.",
    "rejected": "Messages could not enter the outbox; `seapost stream status {stream}` lists them. "
    f"When you have dealt with them, run {_DISMISS % 'rejected'}.",
    "version_not_routed": "Events wait for a route to their version; route it, or declare it without a route.",
    "stopped": "No process reads the broker; check the dispatcher and its log. "
    f"If the subscription has ended, run {_DISMISS % 'stopped'}.",
    "paused": "Intake waits for a destination's backlog to shrink. If the "
    "destination has to stay paused, raise subscriptions.{stream}.backlog_max and restart.",
    "blocked": "Events wait for earlier ones of their keys in {blocked_by}; `seapost stream status` says what to do.",
    "silent": "A producer sends no heartbeat, so a loss would go unnoticed; check its dispatcher.",
    "restored": "This database was restored or has failed over. This ends when intake has caught up and heard every "
    "producer. If it stays, a producer was restarted or restored too, and the broker no longer has what it published "
    "before. Events that both databases have lost cannot be listed; correct them from your own records, then run "
    f"{_DISMISS % 'restored'}.",
    "unordered": "A destination needs order, but a producer's route to the stream lacks ordered=True. Add it there, "
    "and apply the routes.",
    "unserved": "Events wait at {name}, but no dispatcher serves it. Start one with its handlers and settings, also if "
    "the code has renamed it since.",
    "missed": f"Give up what you do not want, or what is beyond a horizon, with {_DISMISS % 'missed'}.",
    "upstream": "A relay's subscription to {upstream} is not ok; run `seapost stream status` there.",
    "disagreement": "Settings disagree, and intake takes what any of them asks for: {disputed}. A rollout ends this by "
    "itself. Separate services need their own names in subscriptions.{stream}.subscriber. If the stopped settings will "
    f"not return, run {_DISMISS % 'disagreement'}.",
    "ok": "",
}


class Missed(TypedDict):
    """History that a destination lacks. Intake has either `skipped` it, or appended it before the route existed.

    `former` are removed destinations that may have had it. One of them may be this one under an earlier name.
    """

    type: str
    destination: str
    skipped: bool
    ordered: bool
    since: str
    former: NotRequired[list[str]]


def unknown_start(stream: str, subscriber: str) -> str:
    """Why intake does not begin, and what to do."""
    return _ADVICE["start_unknown"].format(stream=stream, subscriber=subscriber)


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
        is_stopped: no process reads the broker, whatever the state.
        missed: the history that routes lack, because they were applied after it had arrived.
        upstream: the streams that a producer relays, and whose subscriptions are not `ok` there.
        blocked_by: the other streams of this database that hold earlier events of this one's keys.
        unserved: the destinations where its events wait without a dispatcher, each with whether it still has a route.
        disputed: the settings that differ although they may be those of one service.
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
    is_stopped: bool = False
    missed: Sequence[Missed] = ()
    upstream: Sequence[str] = ()
    blocked_by: Sequence[str] = ()
    unserved: Mapping[str, bool] = field(default_factory=dict[str, bool], hash=False)
    disputed: Sequence[str] = ()

    @property
    def advice(self) -> str:
        """What the state means and what to do, and any warning; empty for `ok` without one."""
        since = f" --since {_text(self.republish_since)}" if self.republish_since else ""
        values = {"stream": self.stream, "subscriber": self.subscriber, "since": since}
        values["disputed"] = "; ".join(self.disputed)
        values |= {"upstream": ", ".join(self.upstream), "blocked_by": ", ".join(self.blocked_by)}
        parts = [] if self.state in {"missed", "unserved"} else [_ADVICE[self.state].format(**values)]
        for name, is_routed in () if self.is_stopped else self.unserved.items():
            parts += [text.format(name=name) for text in (_ADVICE["unserved"], "" if is_routed else _RETIRE)]
        if self.missed:  # the pause also precedes the repair of a gap, which can bring a part of the history
            ordered = sorted({one["destination"] for one in self.missed if one["ordered"]})
            pauses, resumes = ([text.format(name=name) for name in ordered] for text in (_PAUSE, _RESUME))
            parts = [*pauses, *parts, *self._history(), *resumes, _ADVICE["missed"].format(**values)]
        if self.is_stopped and self.state not in {"stopped", "start_unknown"}:
            parts.append(_ADVICE["stopped"].format(**values))
        if self.state == "silent" and self.unheard_producers:
            names, setting = ", ".join(self.unheard_producers), f"subscriptions.{self.stream}.producers"
            parts.append(f"Expected and not heard: {names}. If one is gone, remove it from {setting} and restart.")
        if self.state == "silent" and self.silent_producers:
            parts.append(f"If it is gone, run {_DISMISS % 'silent'}.".format(stream=self.stream))
        if self.ambiguous_types:
            parts.append(ambiguity(self.stream, self.ambiguous_types))
        return " ".join(filter(None, parts))

    def _history(self) -> list[str]:
        parts: list[str] = []
        if skipped := [one for one in self.missed if one["skipped"]]:
            types, since = ", ".join(sorted({one["type"] for one in skipped})), min(one["since"] for one in skipped)
            command = _REPUBLISH.format(stream=self.stream, subscriber=self.subscriber, since=f" --since {since}")
            parts.append(f"Intake skipped {types} events before they had a route. At each producer, run {command}.")
        stored = [one for one in self.missed if not one["skipped"]]
        for name in sorted({one["destination"] for one in stored}):
            own = [one for one in stored if one["destination"] == name]
            doubtful = [one for one in own if one.get("former")]
            safe = [one for one in own if one not in doubtful]
            # One --since for several types could reach back into the doubtful events of one of them.
            parts.extend(
                f"{name} lacks events that arrived before its route. Run `{_replay(group)} --case ID`."
                for group in ([[one] for one in safe] if doubtful else [safe])
            )
            if doubtful:
                former = " or ".join(sorted({other for one in doubtful for other in one.get("former", ())}))
                parts.append(
                    f"{name} lacks events that the removed destination {former} may have applied. If {name} is its new "
                    f"name or has taken over its work, a replay would apply them twice, so dismiss them. Only if it "
                    f"does other work, check `{_replay(doubtful)} --dry-run`, and run it with --case instead."
                )
        return parts

    def to_json(self) -> dict[str, object]:
        """The fields in camel case, with times as text."""
        return {
            name.partition("_")[0] + name.partition("_")[2].title(): _text(one) if isinstance(one, datetime) else one
            for name, one in asdict(self).items()
        }


def _replay(missed: Sequence[Missed]) -> str:
    types, since = " --type ".join(sorted({one["type"] for one in missed})), min(one["since"] for one in missed)
    return f"seapost destination replay {missed[0]['destination']} --undelivered --type {types} --since {since}"


def _text(moment: datetime) -> str:
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
