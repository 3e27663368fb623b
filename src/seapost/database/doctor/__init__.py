"""Checks a database for schema drift and for server settings that break Seapost's guarantees."""

from __future__ import annotations

from seapost.database.doctor.examine import examine
from seapost.database.doctor.finding import Examination, Finding, FindingKind

__all__ = ["Examination", "Finding", "FindingKind", "examine"]
