"""Checks a database for schema drift and for server settings that break Seapost's guarantees."""

from seapost.database.doctor.examine import examine
from seapost.database.doctor.finding import Examination, Finding, FindingKind
from seapost.database.doctor.manifest import Manifest, packaged_manifest

__all__ = ["Examination", "Finding", "FindingKind", "Manifest", "examine", "packaged_manifest"]
