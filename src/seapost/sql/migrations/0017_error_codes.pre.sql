-- Purpose: allows the error codes deferred, event_too_large and handler_rejected (REF-07).
-- Each constraint accepts every value that the one it replaces did, so stored rows need no check. NOT VALID skips that scan,
-- which would run under ACCESS EXCLUSIVE; new rows are checked as usual.

alter table seapost.delivery_attempt_finish
    drop constraint delivery_attempt_finish_error_code_check,
    add constraint delivery_attempt_finish_error_code_check check (error_code in (
        'dependency_unavailable', 'timeout', 'capacity_protected', 'owner_unreadable', 'revision_gap',
        'fence_unbindable', 'ack_invalid', 'worker_stopped', 'lease_expired', 'schema_unknown', 'schema_invalid',
        'digest_conflict', 'envelope_invariant_broken', 'identity_conflict', 'version_unsupported',
        'policy_max_attempts', 'deferred', 'event_too_large', 'handler_rejected')) not valid;

alter table seapost.delivery_quarantine
    drop constraint delivery_quarantine_reason_check,
    add constraint delivery_quarantine_reason_check check (reason in (
        'schema_unknown', 'schema_invalid', 'digest_conflict', 'envelope_invariant_broken', 'identity_conflict',
        'version_unsupported', 'policy_max_attempts', 'bootstrap_unparsable', 'handler_rejected')) not valid;
