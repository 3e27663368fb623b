"""The manual's table of route changes, as releases that can be deployed."""

import re
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import seapost

GUIDE = Path(__file__).parents[2] / "docs/reference/routes.md"


@cache
def event(kind):
    """The class of an event type."""

    class Numbered(seapost.Event, type=kind, producer="shop"):
        n: int

    return Numbered


class Release:
    """A cell of the table, and a route that never changes. Like Django's, a queue is a type with its own inbox."""

    def __init__(self, cell):
        self.routes, self.schedules = {("visit@1", "jobs")}, set()
        for first, *rest in (item.replace(",", "").split() for item in re.findall("`(.+?)`", cell)):
            if first == "schedule":
                self.schedules.update(rest)
                self.routes.add(("tick@1", "jobs"))
            elif first == "queue":
                self.routes.add((f"task.{rest[0]}@1", rest[0]))
            else:
                self.routes.update((first, name) for name in rest[1:])
        self.types = {kind for kind, _ in self.routes}

    def application(self):
        """Building it makes this process a site of the release."""
        made = seapost.Application("shop")
        for kind, name in sorted(self.routes):
            made.route(event(kind), name)
        for name in self.schedules:
            made.periodic(name, "0 0 29 2 *", lambda tick: event("tick@1")(n=int(tick.timestamp())))
        return made


@dataclass
class Change:
    """A row of the table."""

    name: str
    old: Release
    new: Release
    steps: str

    def __str__(self):
        return self.name


_SECTION = GUIDE.read_text().split("### Change routes\n")[1].split("\n#")[0]
_ROWS = [line.split("|")[1:-1] for line in _SECTION.splitlines() if line.startswith("| ")][1:]
CHANGES = [Change(name.strip(), Release(old), Release(new), steps) for name, old, new, steps in _ROWS]
assert CHANGES
