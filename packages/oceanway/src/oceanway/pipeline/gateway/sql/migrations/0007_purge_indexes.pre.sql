-- Purpose: lets a purge find a run's rows and check their foreign keys without scans. An interrupted build leaves an
--   invalid index, so each index is dropped first.
-- transaction: off
-- repeat: safe

drop index concurrently if exists gateway.availability_snapshot_binding_idx;
create index concurrently availability_snapshot_binding_idx
    on gateway.availability_snapshot (attempt_route_binding_ref);

drop index concurrently if exists gateway.availability_snapshot_evidence_idx;
create index concurrently availability_snapshot_evidence_idx
    on gateway.availability_snapshot (gateway_evidence_ref);

drop index concurrently if exists gateway.availability_snapshot_conflict_idx;
create index concurrently availability_snapshot_conflict_idx
    on gateway.availability_snapshot (gateway_evidence_conflict_fact_ref)
    where gateway_evidence_conflict_fact_ref is not null;

drop index concurrently if exists gateway.availability_pointer_snapshot_idx;
create index concurrently availability_pointer_snapshot_idx
    on gateway.availability_pointer (gateway_evidence_availability_snapshot_ref);

drop index concurrently if exists gateway.validation_receipt_subject_idx;
create index concurrently validation_receipt_subject_idx
    on gateway.validation_receipt (gateway.contracts_receipt_subject(document));
