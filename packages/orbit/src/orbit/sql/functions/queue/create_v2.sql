-- Purpose: creates a queue in an existing namespace (OPS-04); a null limit or backoff (TSK-21) selects the default.
--   Returns its JSON body.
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
    v_namespace_id text := (select n.namespace_id from orbit.namespaces as n where n.name = p_namespace);
    v_made record;
    v_body text;
begin
    if v_namespace_id is null then
        raise exception using errcode = 'OB026', message = 'the namespace does not exist';
    end if;
    v_made := orbit.queue_ensure(v_namespace_id, p_name, p_max_running, p_lease_seconds);
    if not v_made.made then
        raise exception using errcode = 'OB026', message = 'a queue with this name already exists in the namespace';
    end if;
    v_body := (
        select row_to_json(b)::text
        from (select q.namespace_id, q.queue_id, q.name, q.enabled, q.max_running, q.lease_seconds
              from orbit.queues as q where q.queue_id = v_made.queue_id) as b);
    if coalesce(p_backoff_seconds, p_backoff_seconds_max) is null then
        return v_body;
    end if;
    return v_body::jsonb || orbit.admin_update_queue_v3(
        p_namespace, p_name, null, null, null, p_backoff_seconds, p_backoff_seconds_max, null, null)::jsonb;
end $$;
