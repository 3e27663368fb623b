-- Purpose: returns the IDs of all events that billing appended for a reservation.
-- Locks: none.
-- Errors: none.
create or replace function billing.retention_events(p_reservation text)
returns setof uuid
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select f.finalization_committed_event_id from billing.finalization_fact as f
    where f.billing_reservation_id = p_reservation
    union all
    select unnest(array[c.case_requested_event_id, a.resolution_applied_event_id])
    from billing.finalization_fence as f
    join billing.reconciliation as c using (billing_finalization_fence_id)
    left join billing.resolution_applied as a using (reconciliation_case_ref)
    where f.billing_reservation_id = p_reservation
    union all
    select unnest(array[t.transition_committed_event_id, t.case_requested_event_id, t.case_resolution_event_id])
    from billing.dimension_state as d join billing.transition as t using (settlement_dimension_id)
    where d.billing_reservation_id = p_reservation
    union all
    select unnest(array[c.result_committed_event_id, c.case_resolution_event_id])
    from billing.dimension_state as d join billing.late_command_result as c using (settlement_dimension_id)
    where d.billing_reservation_id = p_reservation
$$;
