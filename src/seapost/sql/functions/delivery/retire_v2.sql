-- Purpose: like delivery_retire_v1, and enqueues the hook of each task that it retires. `p_hooks` is null, or as in
-- delivery_quarantine_v4 (TSK-06).
-- Locks: with a hook, the advisory lock "delivery set", shared; those of delivery_retire_v1 and task_enqueue_hooks.
-- Errors: those of the same two.
create or replace function seapost.delivery_retire_v2(
    p_destination text, p_age interval, p_event_ids uuid[], p_hooks bytea[]
)
returns uuid[]
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_has_hook constant boolean := '' <> any (p_hooks);
    v_retired uuid[];
begin
    if v_has_hook then
        perform pg_advisory_xact_lock_shared(seapost.delivery_set_lock_key());
    end if;
    v_retired := seapost.delivery_retire_v1(p_destination, p_age, p_event_ids);
    if v_has_hook then
        perform seapost.task_enqueue_hooks(p_destination, v_retired, p_event_ids, p_hooks);
    end if;
    return v_retired;
end $$;
