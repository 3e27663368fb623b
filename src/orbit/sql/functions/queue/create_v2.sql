-- Purpose: orbit.queue_create_v1 with a backoff (TSK-21); null selects the default.
-- Locks: the unique key of the queue.
-- Errors: OB026 no such namespace, the name is taken, or a value is out of range.
create or replace function orbit.queue_create_v2(
    p_namespace text, p_name text, p_max_running integer, p_lease_seconds integer, p_backoff_seconds integer,
    p_backoff_seconds_max integer
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_body constant text := orbit.queue_create_v1(p_namespace, p_name, p_max_running, p_lease_seconds);
begin
    if coalesce(p_backoff_seconds, p_backoff_seconds_max) is null then
        return v_body;
    end if;
    return v_body::jsonb || orbit.admin_update_queue_v2(
        p_namespace, p_name, null, null, null, p_backoff_seconds, p_backoff_seconds_max)::jsonb;
end $$;
