-- Purpose: whether an event ID is stored or archived. Appending it again adds no delivery, so backpressure does not
-- apply.
-- Locks: none.
-- Errors: none.
create or replace function seapost.outbox_is_known(p_event_id uuid)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
begin
    return exists (select from seapost.event as e where e.event_id = p_event_id)
        or exists (select from seapost.archived_event as a where a.event_id = p_event_id);
end $$;
