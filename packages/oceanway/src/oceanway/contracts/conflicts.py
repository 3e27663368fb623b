"""The common fields of conflict facts, in which a service records two contradictory submissions (REF-21, REF-24)."""

from oceanway.contracts.base import Contract
from oceanway.contracts.reasons import ConflictKind, ConflictReason
from seapost.contracts import Algorithm, Digest, Timestamp


class ConflictFields(Contract):
    """Which fields differ, and the digest of the rejected submission. It never refers to a case (SEC-16)."""

    conflict_kind: ConflictKind
    conflicting_candidate_digest_algorithm_version: Algorithm
    conflicting_candidate_digest: Digest
    reason_code: ConflictReason
    detected_at: Timestamp
