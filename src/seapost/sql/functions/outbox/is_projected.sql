-- Purpose: whether a projection may read an event from the outbox once it is due, which takes no claim.
-- Locks: none.
-- Errors: none.
create or replace function seapost.outbox_is_projected(p_event_id uuid)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
declare
    v_type constant text := (select e.event_type from seapost.event as e where e.event_id = p_event_id);
begin
    return exists (select from seapost.projection_support as u where u.event_type = v_type)
        or exists (select from seapost.delivery_set_member as m
                   where m.event_type = v_type and m.projection_name is not null);
end $$;
