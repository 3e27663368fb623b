"""What a read model must hold when a command calls it complete. It imports nothing from the product."""

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple


class Fact(NamedTuple):
    """A committed event, and also its row in a read model. Steps give each key's true order."""

    step: int
    key: str
    kind: str


def due(facts: Iterable[Fact], delayed: Collection[int]) -> set[int]:
    """The steps of each key before its first delayed one."""
    held, steps = set(), set()
    for fact in sorted(facts):
        if fact.step in delayed:
            held.add(fact.key)
        if fact.key not in held:
            steps.add(fact.step)
    return steps


def verify(rows: Sequence[Fact], facts: Collection[Fact], *, required: set[int], excused: set[int], early: set[int]):
    """Compare rows, in the order of their insertion, with the events of the handled types.

    Args:
        required: the steps that are committed and due.
        excused: steps that may be missing or out of place, because they were waived or a restore lost them.
        early: steps that must not be applied yet.
    """
    steps = [row.step for row in rows]
    assert not (twice := [step for step, n in Counter(steps).items() if n > 1]), f"folded twice: {twice}"
    assert not (strange := set(rows) - set(facts)), f"folded what was not committed: {strange}"
    assert not (soon := early.intersection(steps)), f"folded early: {soon}"
    assert not (lacking := required - excused - set(steps)), f"proved without: {sorted(lacking)}"
    for key in {row.key for row in rows}:
        order = [row.step for row in rows if row.key == key and row.step not in excused]
        assert order == sorted(order), f"folded out of order: {order}"
