-- Purpose: deletes subscriptions that were closed before the journal period and have no deliveries left (P6-08).
-- Locks: policy row, the deleted rows
-- Errors: none
create or replace function orbit.retention_subscriptions_v1()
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
    delete from orbit.event_subscriptions as s
    where s.closed_at <= v_cutoff
      and not exists (select from orbit.event_deliveries as d where d.subscription_id = s.subscription_id);
    get diagnostics v_count = row_count;
    return v_count;
end $$;
