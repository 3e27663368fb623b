"""The output of the `doctor` commands."""

from itertools import takewhile
from typing import Annotated, Final

import typer

from seapost.database.doctor import Examination, Finding, FindingKind
from seapost.database.doctor.finding import format_value
from seapost.runtime.cli.output import Block, Table

CHARACTERS_SHOWN = 120
CHARACTERS_BEFORE = 30

AuditOption = Annotated[bool, typer.Option("--audit/--no-audit", help="Also check data consistency. Reads every row.")]

_LABELS: Final = {FindingKind.DEFECT: "problem", FindingKind.WARNING: "warning", FindingKind.UNSEEN: "not checked"}


def _verdict(examination: Examination) -> str:
    drift, defects, warnings, unseen = (len(examination.of(kind)) for kind in FindingKind)
    if drift:
        return f"Not healthy: the schema differs from what this release installs in {_counted(drift, 'place')}."
    if defects:
        return f"Not healthy: found {_counted(defects, 'problem')}."
    if unseen:
        return f"Not fully checked: found no problem, but {_counted(unseen, 'check')} could not run."
    return f"Healthy, with {_counted(warnings, 'warning')}." if warnings else "Healthy: found no problem."


def _counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'s' * (count != 1)}"


def examination_blocks(examination: Examination, *, guard_level: bool = False) -> list[Block]:
    """The verdict, a table of the drift, and a line for each other finding."""
    findings = examination.findings
    blocks: list[Block] = [_verdict(examination)]
    differences = [one for one in findings if one.kind is FindingKind.DRIFT]
    if differences:
        rows = [(one.subject, one.about, *_compared_values(one)) for one in differences]
        blocks += ["", Table(("drift in", "property", "expected", "found"), rows), ""]
    blocks += [f"{_LABELS[one.kind]}: {one.text}" for one in findings if one.kind is not FindingKind.DRIFT]
    level = f" at guard level {examination.guard_level}" if guard_level else ""
    return [*blocks, f"compared {examination.objects} database objects with this release{level}"]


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
