-- Purpose: lets a purge find a run's rows and check their foreign keys without scans. An interrupted build leaves an
--   invalid index, so each index is dropped first.
-- transaction: off
-- repeat: safe

drop index concurrently if exists metering.lane_active_work_idx;
create index concurrently lane_active_work_idx
    on metering.lane (active_work_ref) where active_work_ref is not null;

drop index concurrently if exists metering.settlement_input_snapshot_decision_idx;
create index concurrently settlement_input_snapshot_decision_idx
    on metering.settlement_input_snapshot (eligibility_decision_ref);

drop index concurrently if exists metering.cost_processing_fact_idx;
create index concurrently cost_processing_fact_idx
    on metering.cost_processing (provider_cost_fact_ref);

drop index concurrently if exists metering.cost_processing_availability_receipt_idx;
create index concurrently cost_processing_availability_receipt_idx
    on metering.cost_processing (availability_validation_receipt_ref);

drop index concurrently if exists metering.cost_processing_route_receipt_idx;
create index concurrently cost_processing_route_receipt_idx
    on metering.cost_processing (route_validation_receipt_ref);

drop index concurrently if exists metering.provider_cost_fact_processing_idx;
create index concurrently provider_cost_fact_processing_idx
    on metering.provider_cost_fact (first_processing_ref);

drop index concurrently if exists metering.validation_receipt_subject_idx;
create index concurrently validation_receipt_subject_idx
    on metering.validation_receipt (metering.contracts_receipt_subject(document));
