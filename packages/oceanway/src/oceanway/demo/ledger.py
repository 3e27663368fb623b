"""The driver's log for the auditor: the plan, and every later report that changes a dimension's expected cost.

Each line is a JSON object, written before the action, so that the log of a killed driver covers all that it did.
The auditor recomputes every amount from these lines alone; it shares no code with billing.
"""

import json
import os
from collections.abc import Iterable
from dataclasses import dataclass, field
from decimal import Decimal
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from oceanway.demo.plan import CHARGES, PRICE_BOOK, PlannedRun, plan

DimensionKey = tuple[str, str]
"""Attempt and charge dimension."""


class LedgerWriter:
    """Appends to the log, and flushes each line to disk."""

    def __init__(self, path: Path) -> None:
        self._file = path.open("a", encoding="utf-8")

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._file.close()

    def day(self, seed: int, runs: int, first: int = 0) -> None:
        """Record the values that determine the plan."""
        self._write([{"record": "day", "seed": seed, "runs": runs, "first": first}])

    def api(self) -> None:
        """Record that the ordinary runs go through the API."""
        self._write([{"record": "api"}])

    def revisions(self, items: Iterable[tuple[str, str, str]]) -> None:
        """Record usage corrections: attempt, charge dimension and quantity."""
        self._write(
            [{"record": "revision", "attempt": one, "charge": key, "quantity": last} for one, key, last in items]
        )

    def command(self, case_ref: str, action: str) -> None:
        """Record an operator's command that closes an exposure."""
        self._write([{"record": "command", "case": case_ref, "action": action}])

    def _write(self, records: list[dict[str, Any]]) -> None:
        if records:
            self._file.write("".join(json.dumps(one) + "\n" for one in records))
            self._file.flush()
            os.fsync(self._file.fileno())


@dataclass(slots=True)
class Ledger:
    """The expected results.

    Attributes:
        targets: the expected final charge for each attempt and charge dimension.
        commands: the operator's command for each case.
        calls: the runs that went through the API. They are not in `runs` or `targets`.
    """

    runs: tuple[PlannedRun, ...]
    deposits: dict[int, Decimal]
    targets: dict[DimensionKey, Decimal] = field(default_factory=dict[DimensionKey, Decimal])
    commands: dict[str, str] = field(default_factory=dict[str, str])
    calls: tuple[PlannedRun, ...] = ()

    @classmethod
    def read(cls, path: Path) -> Self:
        """Read a ledger; raises `ValueError` when it names no day."""
        lines = [json.loads(line) for line in path.read_text(encoding="utf-8").splitlines()]
        day = next((line for line in lines if line["record"] == "day"), None)
        if day is None:
            raise ValueError(f"{path.name} has no workload definition")
        planned = plan(day["seed"], day["runs"], day["first"])
        ledger = cls(planned.runs, planned.deposits)
        if {"record": "api"} in lines:
            ledger.calls = tuple(run for run in planned.runs if run.is_ordinary)
            ledger.runs = tuple(run for run in planned.runs if not run.is_ordinary)
        charges = {charge.key: charge for charge in CHARGES}
        for run in ledger.runs:
            for attempt in run.attempts:
                ledger.targets |= {(attempt.id, charge.key): attempt.target(charge) for charge in run.charges}
        for line in lines:
            match line["record"]:
                case "revision":
                    charge = charges[line["charge"]]
                    ledger.targets[line["attempt"], charge.key] = charge.amount(line["quantity"])
                case "command":
                    ledger.commands[line["case"]] = line["action"]
                case _:
                    pass
        return ledger


def prices() -> list[tuple[tuple[str, str], str, Decimal]]:
    """The price book of the day: book and version, unit, unit price."""
    return [(PRICE_BOOK, charge.unit, charge.price) for charge in CHARGES]
