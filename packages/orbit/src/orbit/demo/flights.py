"""The demo's input (flights of 2013 from a public data package) and the expected outcome of each task.

The worker, the operator and the final check all derive the expected outcome from `fate_of`.
"""

import csv
import json
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from seapost.harness import FLIGHTS_MAX, open_flights

STEP_MAX: Final = 29

NEWARK: Final = "newark"
NEW_YORK: Final = "new-york"
QUEUES: Final = (NEWARK, NEW_YORK)

REVIEW_MINUTES: Final = 60
"""A flight with this delay requires a compensation letter, and an operator must check whether it was sent."""
REQUEUED_EVERY: Final = 23
"""For one flight in this many, the first attempt fails with a retryable error."""
LATE_MINUTES: Final = 15
EARLY_MINUTES: Final = -30

Row = Mapping[str, str]


class Fate(StrEnum):
    """The expected outcome of a flight's task."""

    CLASSED = "classed"
    REQUEUED = "requeued, then classed"
    FAILED = "failed"
    REVIEWED = "reviewed"
    CANCELLED = "cancelled"


@dataclass(frozen=True, slots=True)
class Flight:
    """A flight, submitted as one task.

    Attributes:
        number: row number in the file, which identifies the flight.
        queue: chosen by origin: Newark, or either New York airport.
        row: the row of the file.
    """

    number: int
    queue: str
    row: Row

    @property
    def key(self) -> str:
        """The carrier code and flight number."""
        return f"{self.row['carrier']}{self.row['flight']}"

    @property
    def task_input(self) -> dict[str, str | int]:
        """The input of its task: everything that the worker needs."""
        names = ("carrier", "flight", "origin", "dest", "dep_time", "arr_delay", "air_time", "distance")
        return {"number": self.number} | {name: self.row[name] for name in names}


def fate_of(task_input: Mapping[str, str | int]) -> Fate:
    """Derive the expected outcome from the task's input."""
    if _is_absent(task_input["dep_time"]):
        return Fate.CANCELLED
    if _is_absent(task_input["arr_delay"]):
        return Fate.FAILED  # departed, but no arrival was recorded
    if _minutes(task_input) < EARLY_MINUTES:
        return Fate.FAILED  # implausibly early, so the recorded time is wrong
    if _minutes(task_input) >= REVIEW_MINUTES:
        return Fate.REVIEWED
    return Fate.REQUEUED if int(task_input["number"]) % REQUEUED_EVERY == 0 else Fate.CLASSED


def result_text_of(task_input: Mapping[str, str | int]) -> str:
    """Return the exact result text. It includes trailing zeros and a number that a float cannot represent."""
    minutes, distance = _minutes(task_input), float(task_input["distance"])
    kind = "early" if minutes < 0 else "on time" if minutes < LATE_MINUTES else "late"
    name = json.dumps(f"{task_input['carrier']}{task_input['flight']}")
    serial = 10**30 + int(task_input["number"])
    return (
        f'{{"flight":{name}, "class":"{kind}", '
        f'"delay_minutes":{minutes:.2f}, "miles":{distance:.3f}, "serial":{serial}}}'
    )


def failure_text_of(task_input: Mapping[str, str | int]) -> str:
    """Return the result text for a flight without a plausible arrival time."""
    return f'{{"reason":"no arrival to believe","to":{json.dumps(task_input["dest"])}}}'


def read_flights(count: int) -> list[Flight]:
    """Read `count` flights, spread over many days because the file lists cancelled flights last in each day.

    Raises:
        DataMissing: the package is not installed or lacks the file.
    """
    flights: list[Flight] = []
    step = max(1, min(STEP_MAX, FLIGHTS_MAX // count))
    with open_flights() as text:
        for number, row in enumerate(csv.DictReader(text), start=1):
            if number % step == 0:
                flights.append(Flight(number, NEWARK if row["origin"] == "EWR" else NEW_YORK, row))
            if len(flights) == count:
                break
    return flights


def _is_absent(value: str | int) -> bool:
    return value in {"", "NA"}


def _minutes(task_input: Mapping[str, str | int]) -> float:
    """The delay at arrival; negative is early."""
    return float(task_input["arr_delay"])
