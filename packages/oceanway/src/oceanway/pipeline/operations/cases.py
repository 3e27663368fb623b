"""Derives the cases of one finalization fence from its requests and resolutions (CASE-07 to CASE-14, AMB-13).

The input is the set of known requests and resolutions of generations 1, 2, 3 and so on. A resolution ends its
generation. Generations end in order, so the unbroken run of resolutions from generation 1 gives the fence's progress:

```
generation          1         2         3         4
resolution known    yes       yes       no        no        →  two are ended
request known       → ended   → ended   → open    → pending successor
```

A resolution after a gap stays pending, like a request. The result does not depend on the order of arrival, and has at
most one open case.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal
from uuid import UUID


@dataclass(frozen=True, slots=True)
class Request:
    """The case request of one generation, verified with billing."""

    event_id: UUID
    case_ref: str


@dataclass(frozen=True, slots=True)
class Resolution:
    """Billing's fact that ends one generation, and the event that announced it."""

    event_id: UUID
    fact_ref: str
    fact_digest: str


@dataclass(frozen=True, slots=True)
class Case:
    """One case that exists.

    Attributes:
        ended_by: the resolution of this generation, unless the case is open.
        follows: the previous generation's resolution, which allowed this case to open; None for the first.
    """

    generation: int
    state: Literal["open", "ended"]
    request: Request
    ended_by: Resolution | None
    follows: Resolution | None


def decide(requests: Mapping[int, Request], resolutions: Mapping[int, Resolution]) -> tuple[Case, ...]:
    """The cases that exist, oldest first; a known request without a case here is a pending successor."""
    ended = ended_generations(resolutions)
    return tuple(
        Case(
            generation=generation,
            state="ended" if generation <= ended else "open",
            request=requests[generation],
            ended_by=resolutions[generation] if generation <= ended else None,
            follows=resolutions.get(generation - 1),
        )
        for generation in sorted(requests)
        if generation <= ended + 1
    )


def ended_generations(resolutions: Mapping[int, Resolution]) -> int:
    """The number of consecutive ended generations, starting from the first."""
    ended = 0
    while ended + 1 in resolutions:
        ended += 1
    return ended
