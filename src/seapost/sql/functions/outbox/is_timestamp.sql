-- Purpose: whether a text is a valid RFC 3339 timestamp in UTC with six decimals and Z. Values that PostgreSQL
-- normalizes or rejects (second 60, hour 24, 30 February) fail the round trip.
-- Locks: none.
-- Errors: none.
create or replace function seapost.outbox_is_timestamp(p_value text)
returns boolean
language plpgsql
immutable
set search_path = pg_catalog, pg_temp
as $$
begin
    return p_value ~ '^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z$'
       and p_value = to_char(p_value::timestamptz at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"');
exception when data_exception then
    return false;
end $$;
