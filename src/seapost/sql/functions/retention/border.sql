-- Purpose: returns the lowest event ID of a timestamp. A UUIDv7 begins with its time in milliseconds.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_border(p_moment timestamptz)
returns uuid
language sql
immutable
set search_path = pg_catalog, pg_temp
as $$
    select rpad(lpad(to_hex(floor(extract(epoch from p_moment) * 1000)::bigint), 12, '0'), 32, '0')::uuid
$$;
