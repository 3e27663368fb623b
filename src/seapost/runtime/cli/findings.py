"""The output of the `doctor` commands."""

from __future__ import annotations

from itertools import takewhile
from typing import Annotated

import typer

from seapost.database.doctor import Examination, Finding, FindingKind
from seapost.database.doctor.finding import format_value
from seapost.runtime.cli.output import Block, Table

CHARACTERS_SHOWN = 120
CHARACTERS_BEFORE = 30

AuditOption = Annotated[bool, typer.Option("--audit/--no-audit", help="Also check data consistency. Reads every row.")]


def examination_blocks(examination: Examination, *, guard_level: bool = False) -> list[Block]:
    """A table of the drift, a line for each other finding, and the totals."""
    findings = examination.findings
    blocks: list[Block] = []
    differences = [one for one in findings if one.kind is FindingKind.DRIFT]
    if differences:
        rows = [(one.subject, one.about, *_compared_values(one)) for one in differences]
        blocks += [Table(("drift in", "property", "expected", "found"), rows), ""]
    blocks += [f"{one.kind}: {one.text}" for one in findings if one.kind is not FindingKind.DRIFT]
    level = f" at guard level {examination.guard_level}" if guard_level else ""
    counts = ", ".join(f"{sum(one.kind is kind for one in findings)} {kind}" for kind in FindingKind)
    blocks.append(f"compared {examination.objects} objects{level}: {counts}")
    return blocks


def _compared_values(finding: Finding) -> tuple[str, str]:
    """The expected and actual values, on one line each. Long values start shortly before their first difference."""
    expected, found = (" ".join(format_value(side).split()) for side in (finding.expected, finding.found))
    if max(len(expected), len(found)) > CHARACTERS_SHOWN:
        common_prefix = sum(1 for _ in takewhile(lambda pair: pair[0] == pair[1], zip(expected, found, strict=False)))
        start = max(common_prefix - CHARACTERS_BEFORE, 0)
        expected, found = (_excerpt(side, start) for side in (expected, found))
    return expected, found


def _excerpt(side: str, start: int) -> str:
    end = start + CHARACTERS_SHOWN
    return f"{'…' if start else ''}{side[start:end]}{'…' if len(side) > end else ''}"
