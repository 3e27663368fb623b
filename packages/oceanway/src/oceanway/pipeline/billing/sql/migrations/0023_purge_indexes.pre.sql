-- Purpose: lets a purge find a run's rows and check their foreign keys without scans. An interrupted build leaves an
--   invalid index, so each index is dropped first.
-- transaction: off
-- repeat: safe

drop index concurrently if exists billing.validation_receipt_dimension_idx;
create index concurrently validation_receipt_dimension_idx
    on billing.validation_receipt (settlement_dimension_id);

drop index concurrently if exists billing.transition_receipt_idx;
create index concurrently transition_receipt_idx
    on billing.transition (validation_receipt_ref);
