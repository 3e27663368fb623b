-- Purpose: changes a queue; null keeps a value. A new lease applies from the next claim or heartbeat (OPS-08).
--   Turns begin once `admin_start_turns_v1` has entered the waiting tasks (TSK-26).
-- Locks: queue row, rows of task_turns
-- Errors: OB006, OB026
create or replace function orbit.admin_update_queue_v3(
    p_namespace text, p_name text, p_enabled boolean, p_max_running integer, p_lease_seconds integer,
    p_backoff_seconds integer, p_backoff_seconds_max integer, p_take_turns boolean, p_effect_policy text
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
    if p_effect_policy not in ('safe', 'unsafe') then
        raise exception using errcode = 'OB026', message = 'effect_policy must be safe or unsafe';
    end if;
    update orbit.queues as q
    set enabled = coalesce(p_enabled, q.enabled), max_running = coalesce(p_max_running, q.max_running),
        lease_seconds = coalesce(p_lease_seconds, q.lease_seconds),
        backoff_seconds = coalesce(p_backoff_seconds, q.backoff_seconds),
        backoff_seconds_max = coalesce(p_backoff_seconds_max, q.backoff_seconds_max),
        take_turns = coalesce(p_take_turns, q.take_turns),
        last_turn = case when p_take_turns is not false then q.last_turn end,
        effect_policy = coalesce(p_effect_policy, q.effect_policy)
    where q.namespace_id = v_namespace_id and q.name = p_name
    returning q.queue_id, q.name, q.enabled, q.max_running, q.lease_seconds, q.backoff_seconds, q.backoff_seconds_max,
        q.take_turns, q.effect_policy
    into v_queue;
    if not found then
        raise exception using errcode = 'OB006', message = 'the queue does not exist';
    end if;
    if not p_take_turns then
        delete from orbit.task_turns as w where w.queue_id = v_queue.queue_id;
    end if;
    perform orbit.audit_write(v_namespace_id, null, 'queue.updated', 'queue', v_queue.queue_id, row_to_json(v_queue));
    return row_to_json(v_queue);
exception when check_violation then
    raise exception using errcode = 'OB026',
        message = 'backoff_seconds must be 1 to backoff_seconds_max (by default 30), which must be at most 86400';
end $$;
