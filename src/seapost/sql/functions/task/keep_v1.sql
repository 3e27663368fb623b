-- Purpose: stores return values, in the transaction that has just written the receipts of their jobs. As with a
-- receipt, the first one stands (TSK-08).
-- Locks: the task_result rows. The caller holds the locks of the receipts.
-- Errors: 23514 a value is too large, or null.
create or replace function seapost.task_keep_v1(p_event_ids uuid[], p_values text[])
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
begin
    insert into seapost.task_result (event_id, value)
    select g.id, g.value from unnest(p_event_ids, p_values) as g (id, value)
    where exists (select from seapost.event as e where e.event_id = g.id offset 0)  -- retention deletes by the event
    on conflict do nothing;
end $$;
