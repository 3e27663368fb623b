-- Purpose: orbit.admin_update_queue_v2 without a change of the backoff.
-- Locks: those of orbit.admin_update_queue_v2
-- Errors: those of orbit.admin_update_queue_v2
create or replace function orbit.admin_update_queue_v1(
    p_namespace text, p_name text, p_enabled boolean, p_max_running integer, p_lease_seconds integer
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return orbit.admin_update_queue_v2(
        p_namespace, p_name, p_enabled, p_max_running, p_lease_seconds, null, null);
end $$;
