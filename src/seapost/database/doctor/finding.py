"""The results of `seapost doctor`: one finding per difference, defect, warning or skipped check."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from seapost.database.doctor.snapshot import Json

MISSING: Final = "missing"
PRESENT: Final = "present"
NOT_THERE: Final = "not there"


class FindingKind(StrEnum):
    """The category of a finding."""

    DRIFT = "drift"
    """The schema differs from what this release installs."""
    DEFECT = "defect"
    """A guarantee is violated, or cannot hold on this server."""
    WARNING = "warning"
    """A risk that does not prevent operation."""
    UNSEEN = "unseen"
    """A check was skipped because the role lacks privileges, or it timed out."""


@dataclass(frozen=True, slots=True)
class Finding:
    """One problem reported by `examine`.

    Attributes:
        subject: the affected object, such as `table event, trigger keep`.
        about: the property that differs; empty when the object itself is missing or unexpected.
        expected, found: the differing values; None means the property's default.
        text: a human-readable description.
    """

    kind: FindingKind
    subject: str
    text: str
    about: str = ""
    expected: Json = None
    found: Json = None

    def to_json(self) -> dict[str, object]:
        """The finding as a JSON object."""
        return {
            "kind": str(self.kind),
            "subject": self.subject,
            "about": self.about,
            "expected": self.expected,
            "found": self.found,
            "text": self.text,
        }


@dataclass(frozen=True, slots=True)
class Examination:
    """The result of `examine`.

    Attributes:
        guard_level: the level that the database was compared at.
        objects: how many objects and parts were compared.
        role_mode: `separate` or `single`.
    """

    guard_level: str
    objects: int
    findings: Sequence[Finding]
    role_mode: str = "separate"

    @property
    def is_clean(self) -> bool:
        """Whether every finding is only a warning."""
        return all(one.kind is FindingKind.WARNING for one in self.findings)

    def to_json(self) -> dict[str, object]:
        """The result as a JSON object, without the guard level, which only Seapost's own schema has."""
        findings = [one.to_json() for one in self.findings]
        return {"roleMode": self.role_mode, "compared": self.objects, "clean": self.is_clean, "findings": findings}

    def of(self, kind: FindingKind) -> list[Finding]:
        """The findings of one kind."""
        return [one for one in self.findings if one.kind is kind]


def drift(subject: str, about: str, expected: Json, found: Json) -> Finding:
    """A finding for a difference between the installed and the expected schema."""
    if not about:
        text = f"{subject}: {found if expected == PRESENT else 'is not part of this release'}"
    else:
        text = f"{subject}: {about} should be {format_value(expected)} but is {format_value(found)}"
    return Finding(FindingKind.DRIFT, subject, text, about, expected, found)


def format_value(value: Json) -> str:
    """Format an expected or found value for display."""
    match value:
        case None:
            return "unset"
        case bool():
            return "yes" if value else "no"
        case list():
            return ", ".join(format_value(one) for one in value) or "none"
        case dict():
            return ", ".join(f"{name} {format_value(one)}" for name, one in value.items())
        case _:
            return str(value)
