-- Purpose: whether an event's not-before time is after `p_moment` (DLY-01).
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_is_delayed(p_event_id uuid, p_moment timestamptz)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    return (  -- the aggregate makes it probe the primary key, not the index of scheduled rows
        select coalesce(bool_or(r.scheduled and r.available_at > p_moment), false)
        from seapost.delivery_ready as r where r.event_id = p_event_id)
        or exists (select from seapost.kept_delay as y where y.event_id = p_event_id and y.not_before > p_moment);
end $$;
