-- Purpose: finds the rows that a purge of these attempts deletes, with referencing tables before referenced ones.
-- Locks: none.
-- Errors: none.
create or replace function metering.retention_rows(p_keys text[])
returns table (name text, row_ids tid[])
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_works constant text[] := array(
        select w.metering_input_work_ref from metering.work as w where w.execution_attempt_id = any (p_keys));
    v_decisions constant text[] := array(
        select d.eligibility_decision_ref from metering.eligibility_decision as d
        where d.metering_input_work_ref = any (v_works));
    v_dimensions constant text[] := array(
        select p.settlement_dimension_id from metering.settlement_pointer as p
        where p.execution_attempt_id = any (p_keys));
    v_events constant uuid[] := array(
        select s.current_changed_event_id from metering.settlement_input_snapshot as s
        where s.settlement_dimension_id = any (v_dimensions));
begin
    return query values
        ('event_source', array(select t.ctid from metering.event_source as t where t.event_id = any (v_events))),
        ('settlement_input_conflict', array(select t.ctid from metering.settlement_input_conflict as t
            where t.settlement_dimension_id = any (v_dimensions))),
        ('settlement_pointer', array(select t.ctid from metering.settlement_pointer as t
            where t.settlement_dimension_id = any (v_dimensions))),
        ('settlement_input_snapshot', array(select t.ctid from metering.settlement_input_snapshot as t
            where t.settlement_dimension_id = any (v_dimensions))),
        ('meter_event', array(select t.ctid from metering.meter_event as t
            where t.eligibility_decision_ref = any (v_decisions))),
        ('eligibility_decision', array(select t.ctid from metering.eligibility_decision as t
            where t.metering_input_work_ref = any (v_works))),
        ('provider_cost_fact', array(select t.ctid from metering.provider_cost_fact as t
            where t.execution_attempt_id = any (p_keys))),
        ('cost_processing', array(select t.ctid from metering.cost_processing as t
            where t.metering_input_work_ref = any (v_works))),
        ('validation_receipt', array(select t.ctid from metering.validation_receipt as t
            where metering.contracts_receipt_subject(t.document) = any (p_keys || v_dimensions))),
        ('work_blocked', array(select t.ctid from metering.work_blocked as t
            where t.metering_input_work_ref = any (v_works))),
        ('eligibility_conflict_evidence', array(select t.ctid from metering.eligibility_conflict_evidence as t
            where t.metering_input_work_ref = any (v_works))),
        ('cost_conflict_evidence', array(select t.ctid from metering.cost_conflict_evidence as t
            where t.metering_input_work_ref = any (v_works))),
        ('work_finish', array(select t.ctid from metering.work_finish as t
            where t.metering_input_work_ref = any (v_works))),
        ('work_start', array(select t.ctid from metering.work_start as t
            where t.metering_input_work_ref = any (v_works))),
        ('work', array(select t.ctid from metering.work as t where t.execution_attempt_id = any (p_keys))),
        ('lane', array(select t.ctid from metering.lane as t where t.execution_attempt_id = any (p_keys))),
        ('watermark', array(select t.ctid from metering.watermark as t where t.execution_attempt_id = any (p_keys))),
        ('attempt_input_fence', array(select t.ctid from metering.attempt_input_fence as t
            where t.execution_attempt_id = any (p_keys)));
end $$;
