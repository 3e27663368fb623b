-- Purpose: finds the rows that a purge of these runs deletes, with referencing tables before referenced ones.
--   The reservation, its ledger entries and the state and watermark of each dimension stay, because statements read
--   them. So do consumed grants and the audit records of cases.
-- Locks: none.
-- Errors: none.
create or replace function billing.retention_rows(p_keys text[])
returns table (name text, row_ids tid[])
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_reservations constant text[] := array(
        select r.billing_reservation_id from billing.reservation as r where r.run_id = any (p_keys));
    v_fences constant text[] := array(
        select f.billing_finalization_fence_id from billing.finalization_fence as f where f.run_id = any (p_keys));
    v_works constant text[] := array(
        select w.billing_finalization_work_ref from billing.finalization_work as w
        where w.billing_finalization_fence_id = any (v_fences));
    v_dimensions constant text[] := array(
        select d.settlement_dimension_id from billing.dimension_state as d
        where d.billing_reservation_id = any (v_reservations));
    v_catch_ups constant text[] := array(
        select w.billing_settlement_catch_up_work_ref from billing.catch_up_work as w
        where w.settlement_dimension_id = any (v_dimensions));
    v_transitions constant text[] := array(
        select t.settlement_transition_ref from billing.transition as t
        where t.settlement_dimension_id = any (v_dimensions));
    v_events constant uuid[] := array(
        select billing.retention_events(r.id) from unnest(v_reservations) as r (id));
begin
    return query values
        ('event_source', array(select t.ctid from billing.event_source as t where t.event_id = any (v_events))),
        ('audit_record', array(select t.ctid from billing.audit_record as t
            where t.subject_ref = any (v_reservations || v_dimensions) and t.actor = 'billing')),
        ('consumption', array(select t.ctid from billing.consumption as t
            where t.settlement_transition_ref = any (v_transitions))),
        ('transition', array(select t.ctid from billing.transition as t
            where t.settlement_dimension_id = any (v_dimensions))),
        ('late_command_result', array(select t.ctid from billing.late_command_result as t
            where t.settlement_dimension_id = any (v_dimensions))),
        ('dimension_revision', array(select t.ctid from billing.dimension_revision as t
            where t.settlement_dimension_id = any (v_dimensions))),
        ('validation_receipt', array(select t.ctid from billing.validation_receipt as t
            where t.settlement_dimension_id = any (v_dimensions))),
        ('catch_up_work_blocked', array(select t.ctid from billing.catch_up_work_blocked as t
            where t.billing_settlement_catch_up_work_ref = any (v_catch_ups))),
        ('settlement_input_conflict', array(select t.ctid from billing.settlement_input_conflict as t
            where t.settlement_dimension_id = any (v_dimensions))),
        ('catch_up_work_finish', array(select t.ctid from billing.catch_up_work_finish as t
            where t.billing_settlement_catch_up_work_ref = any (v_catch_ups))),
        ('catch_up_work_start', array(select t.ctid from billing.catch_up_work_start as t
            where t.billing_settlement_catch_up_work_ref = any (v_catch_ups))),
        ('catch_up_work', array(select t.ctid from billing.catch_up_work as t
            where t.settlement_dimension_id = any (v_dimensions))),
        ('catch_up_fence', array(select t.ctid from billing.catch_up_fence as t
            where t.settlement_dimension_id = any (v_dimensions))),
        ('resolution_applied', array(select t.ctid from billing.resolution_applied as t
            where t.billing_finalization_fence_id = any (v_fences))),
        ('reconciliation', array(select t.ctid from billing.reconciliation as t
            where t.billing_finalization_fence_id = any (v_fences))),
        ('finalization_fact', array(select t.ctid from billing.finalization_fact as t
            where t.billing_finalization_fence_id = any (v_fences))),
        ('finalization_decision', array(select t.ctid from billing.finalization_decision as t
            where t.billing_finalization_work_ref = any (v_works))),
        ('finalization_work_finish', array(select t.ctid from billing.finalization_work_finish as t
            where t.billing_finalization_work_ref = any (v_works))),
        ('finalization_work_start', array(select t.ctid from billing.finalization_work_start as t
            where t.billing_finalization_work_ref = any (v_works))),
        ('finalization_work', array(select t.ctid from billing.finalization_work as t
            where t.billing_finalization_fence_id = any (v_fences))),
        ('finalization_trigger', array(select t.ctid from billing.finalization_trigger as t
            where t.billing_finalization_fence_id = any (v_fences))),
        ('finalization_fence', array(select t.ctid from billing.finalization_fence as t
            where t.billing_finalization_fence_id = any (v_fences)));
end $$;
