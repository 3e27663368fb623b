-- Purpose: changes a queue; null keeps a value. A new lease applies from the next claim or heartbeat (OPS-08).
-- Locks: queue row
-- Errors: OB006, OB026
create or replace function orbit.admin_update_queue_v2(
    p_namespace text, p_name text, p_enabled boolean, p_max_running integer, p_lease_seconds integer,
    p_backoff_seconds integer, p_backoff_seconds_max integer
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_namespace_id text := orbit.namespace_named(p_namespace);
    v_queue record;
begin
    if p_max_running < 1 or p_lease_seconds not between 5 and 3600 then
        raise exception using errcode = 'OB026',
            message = 'max_running must be at least 1, and lease_seconds must be 5 to 3600';
    end if;
    update orbit.queues as q
    set enabled = coalesce(p_enabled, q.enabled), max_running = coalesce(p_max_running, q.max_running),
        lease_seconds = coalesce(p_lease_seconds, q.lease_seconds),
        backoff_seconds = coalesce(p_backoff_seconds, q.backoff_seconds),
        backoff_seconds_max = coalesce(p_backoff_seconds_max, q.backoff_seconds_max)
    where q.namespace_id = v_namespace_id and q.name = p_name
    returning q.queue_id, q.name, q.enabled, q.max_running, q.lease_seconds, q.backoff_seconds, q.backoff_seconds_max
    into v_queue;
    if not found then
        raise exception using errcode = 'OB006', message = 'the queue does not exist';
    end if;
    perform orbit.audit_write(v_namespace_id, null, 'queue.updated', 'queue', v_queue.queue_id, row_to_json(v_queue));
    return row_to_json(v_queue);
exception when check_violation then
    raise exception using errcode = 'OB026',
        message = 'backoff_seconds must be 1 to backoff_seconds_max (by default 30), which must be at most 86400';
end $$;
