"""A difference between running code and the active routes, worded alike for logs, commands and the console."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import ClassVar, Final, Literal

DifferenceKind = Literal["unapplied", "missed", "changed", "undeclared", "unrouted", "unhandled", "removed"]

TYPE_ITSELF: Final = "*"
"""Stands in place of a destination where an event type is meant, and not one of its routes."""

MISSED_CASE: Final = "routes-missed"
"""The case of a printed replay. No operator has chosen its selection, so a warning in its preview refuses it."""
SKIP_CASE: Final = "routes-skip"
"""A replay with this case ends a `missed` notice, whatever it leaves out."""

_APPLY: Final = "run `seapost migrate --app APP` with the latest code (in Django, `manage.py migrate`)"
_APPLY_OR_SWITCH: Final = f"{_APPLY}, or `seapost projection cutover` for a projection's new version"
_UNLESS: Final = "Unless a rollout is in progress or ended in the last minute"
_SWITCH: Final = (
    "If the code names a new version of the projection, run `seapost projection cutover APP` after its rollout; after "
    "a `rollback`, roll back the code too. Other changes need `migrate`. This notice can outlast a rollout by a minute"
)
_WORDS: Final[dict[DifferenceKind, tuple[str, str]]] = {
    "unapplied": ("A process routes {0} to {1}, but the database does not, so {1} misses them", f"{_UNLESS}, {_APPLY}"),
    "missed": ("The database did not route {0} to {1} for a time, so {1} has missed {2}", ""),
    "changed": ("A process and the database differ in the route of {0} to {1}", f"{_UNLESS}, {_APPLY_OR_SWITCH}"),
    "undeclared": ("The database routes {0} to {1}, but a process does not", f"{_UNLESS}, {_APPLY}"),
    "unrouted": ("A process is ready for {0} at {1}, but no route sends them there", f"Add the route and {_APPLY}"),
    "unhandled": ("The database routes {0} to {1}, but a process has no handler", f"{_UNLESS}, deploy one"),
    "removed": (
        "The route of {0} to {1} was removed while a process still declared it, so {1} has missed {2} of them",
        (
            "This note ends after a week. Its count and its replay can include newer code's events. "
            "If the missed events still need that job, keep its handler running"
        ),
    ),
}


@dataclass(frozen=True, slots=True, order=True)
class RouteDifference:
    """One route in which a process's code differs from the database.

    Attributes:
        kind: stable across releases. `unapplied`, `unrouted`, `missed` and `removed` mean that events are lacking.
        event_type, schema_version: empty if the whole destination is concerned.
        since: when a process first reported it, or when a `missed` route was removed.
        needs_replay: whether events can have been appended without the route.
        replay_since: when that began; None if it is unknown.
        events: how many such events are stored; None if they were not counted.
        replay_until: for a route that is still removed, when the last process that declares it can have appended.
        is_projection: whether `status` found that another version of a projection can explain it.
    """

    kind: DifferenceKind
    destination: str
    event_type: str
    schema_version: str
    since: datetime | None = None
    needs_replay: bool = False
    replay_since: datetime | None = None
    events: int | None = field(default=None, compare=False)
    replay_until: datetime | None = field(default=None, compare=False)
    is_projection: bool = field(default=False, compare=False)

    @property
    def bare(self) -> RouteDifference:
        """The difference as a process reports it, without what the database adds."""
        return RouteDifference(self.kind, self.destination, self.event_type, self.schema_version)

    @property
    def message(self) -> str:
        """What differs, in one sentence."""
        events = f"{self.event_type} events" if self.event_type else "events"
        count = f"at most {self.events}" if self.events and self.kind == "removed" else self.events or "some"
        return _WORDS["changed" if self.is_projection else self.kind][0].format(events, self.destination, count) + "."

    @property
    def replay(self) -> str | None:
        """The command that sends the missed events. A route that was never active must be applied first."""
        if not self.needs_replay:
            return None
        since = f" --since {self.replay_since.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}" if self.replay_since else ""
        until = f" --until {self.replay_until.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}" if self.replay_until else ""
        which = "--missed" if since else "--undelivered"
        selection = f"{self.destination} {which} --type {self.event_type}{since}{until}"
        return f"seapost destination replay {selection} --case {MISSED_CASE}"

    @property
    def advice(self) -> str:
        """What to do, with commands in backticks."""
        steps = [_SWITCH if self.is_projection else _WORDS[self.kind][1]]
        if self.replay:
            steps.append(f"To send the missed events, run `{self.replay}`")
            if self.replay_since is None:
                counted = f" ({self.events} so far)" if self.events else ""
                steps.append(
                    f"When the code began to run is unknown, so this sends every such event that {self.destination} "
                    f"never got{counted}, including any from before that"
                )
            steps.append(f"To leave earlier ones out, pass your own `--since` and `--case {SKIP_CASE}`")
        elif self.kind == "unrouted":
            steps.append("If events were missed, it prints the replay that sends them")
        return " ".join(f"{step}." for step in steps if step)

    def to_json(self) -> dict[str, object]:
        """The difference as a JSON object."""
        return {
            "kind": self.kind,
            "destination": self.destination,
            "eventType": self.event_type or None,
            "eventSchemaVersion": self.schema_version or None,
            "since": self.since,
            "events": self.events,
            "message": self.message,
            "advice": self.advice,
            "replay": self.replay,
        }


@dataclass(frozen=True, slots=True)
class Stranded:
    """The backlog of a route that has left the code, and that no process handles.

    Attributes:
        successors: the destinations that the event type has gained since.
    """

    kind: ClassVar[str] = "stranded"
    destination: str
    event_type: str
    events: int
    successors: Sequence[str]

    @property
    def message(self) -> str:
        """What waits, in one sentence."""
        return (
            f"The code no longer routes {self.event_type} events to {self.destination}, and no process handles the "
            f"{self.events} left there."
        )

    @property
    def advice(self) -> str:
        """What to do, with commands in backticks."""
        retire = f"seapost destination retire {self.destination} --type {self.event_type} --case routes-stranded"
        steps = [f"If {name} does that job now, move them: `{retire} --move-to {name}`." for name in self.successors]
        steps = steps or [
            f"To finish them, run a worker that has {self.destination} and their handler or queue.",
            "After a rollback, you can leave them until you deploy the newer release again.",
        ]
        return " ".join([*steps, f"To give them up: `{retire}`."])

    def to_json(self) -> dict[str, object]:
        """The note as a JSON object."""
        subject = {"kind": self.kind, "destination": self.destination, "eventType": self.event_type}
        return {**subject, "events": self.events, "message": self.message, "advice": self.advice}
