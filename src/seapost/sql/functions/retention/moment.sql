-- Purpose: returns the timestamp in an event ID.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_moment(p_event_id uuid)
returns timestamptz
language sql
immutable
set search_path = pg_catalog, pg_temp
as $$
    select to_timestamp(('x' || left(replace(p_event_id::text, '-', ''), 12))::bit(48)::bigint / 1000.0)
$$;
