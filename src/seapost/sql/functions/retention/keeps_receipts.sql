-- Purpose: whether no receipt of an event can have expired in this database, so that no horizon here applies to it.
-- Receipts of a stored event are kept, and this one was stored before the shortest horizon could pass (RET-10).
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_keeps_receipts(p_event_id uuid)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
begin
    return exists (select from seapost.event as e where e.event_id = p_event_id
                     and e.created_at < seapost.retention_moment(p_event_id) + interval '24 hours');
end $$;
