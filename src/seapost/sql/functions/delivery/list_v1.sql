-- Purpose: delivery_list_v2 without messages and the filter by key.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.delivery_list_v1(
    p_destination text, p_states text[], p_type text, p_error_code text, p_cause text, p_after uuid, p_scan int,
    p_limit int
)
returns table (
    event_id uuid, state text, since timestamptz, available_at timestamptz, error_code text, error_ref text, cause text,
    reviewed_at timestamptz
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select l.event_id, l.state, l.since, l.available_at, l.error_code, l.error_ref, l.cause, l.reviewed_at
    from seapost.delivery_list_v2(
        p_destination, p_states, p_type, p_error_code, p_cause, null, null, false, p_after, p_scan, p_limit) as l
$$;
