-- Purpose: returns a page of the runs whose finalization event is older than `p_before` and whose facts are not purged.
-- Locks: none.
-- Errors: none.
create or replace function billing.retention_due_v1(p_after uuid, p_before timestamptz, p_limit integer)
returns table (run_id text, event_id uuid)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select r.run_id, f.finalization_committed_event_id
    from billing.finalization_fact as f join billing.reservation as r using (billing_reservation_id)
    where f.finalization_committed_event_id > p_after
      and f.finalization_committed_event_id  -- an event ID begins with its time in milliseconds
        < rpad(lpad(to_hex((extract(epoch from p_before) * 1000)::bigint), 12, '0'), 32, '0')::uuid
    order by f.finalization_committed_event_id limit p_limit
$$;
