-- Purpose: as review_open_v2, for a call that is not a broken stream.
-- Locks: as review_open_v2.
-- Errors: as review_open_v2.
create or replace function api.review_open_v1(p_call text, p_cause text, p_detail text, p_usage text)
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    select api.review_open_v2(p_call, p_cause, p_detail, p_usage, false)
$$;
