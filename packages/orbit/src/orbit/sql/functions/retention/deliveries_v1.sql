-- Purpose: deletes up to 1000 deliveries of subscriptions that were closed before the journal period (P6-08).
-- Locks: policy row, the deleted rows
-- Errors: none
create or replace function orbit.retention_deliveries_v1()
returns bigint
language plpgsql
set enable_seqscan = off
set jit = off
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_cutoff timestamptz := now() - make_interval(secs => (orbit.retention_begin()).journal_seconds);
    v_count bigint;
begin
    delete from orbit.event_deliveries as d where d.delivery_id = any (array(
        select o.delivery_id from orbit.event_deliveries as o
        where o.subscription_id = any (array(
            select s.subscription_id from orbit.event_subscriptions as s where s.closed_at <= v_cutoff))
        limit 1000));
    get diagnostics v_count = row_count;
    return v_count;
end $$;
