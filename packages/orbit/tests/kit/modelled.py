"""A task as the model of the task automaton keeps it."""

from dataclasses import dataclass, field

from packages.orbit.tests.kit.platform import Held


@dataclass
class Modelled:
    """What the model knows of a task."""

    task_id: str
    policy: str
    max_attempts: int
    state: str = "queued"
    revision: int = 1
    attempts: int = 0
    uncertain: bool = False
    current: str | None = None
    result: str | None = None
    held: Held | None = None
    lost: bool = False
    deferred: bool = False
    left_out_as: str | None = None
    spare: int = 0
    losses: int = 0
    excused: bool = False
    suspect: bool = False
    progress: int | None = None
    events: list[str] = field(default_factory=lambda: ["task.created"])
    old: list[Held] = field(default_factory=list[Held])
    receipts: dict[str, tuple[tuple[str, str, bool, str | None], str]] = field(
        default_factory=dict[str, tuple[tuple[str, str, bool, str | None], str]]
    )

    @property
    def has_attempts(self) -> bool:
        """Whether a failure can be retried."""
        return self.attempts - self.spare < self.max_attempts

    def spare_attempt(self) -> bool:
        """Leave the running attempt uncounted, if TSK-24 allows it."""
        is_allowed = self.max_attempts > 1 and self.spare < 10
        self.spare += is_allowed
        return is_allowed
