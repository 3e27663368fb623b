-- Purpose: writes what task_submit_v2 writes, for a whole batch, with one statement per table; a test compares the
--   rows of both. It only accepts (decision 0012): it returns the responses if every item is valid, has a new key and
--   names an enabled queue, and the application has no quota. Otherwise it writes nothing and returns null. The tasks
--   get increasing times, so that workers claim them in the order of the arrays.
-- Locks: the idempotency identities, in the order of the arrays
-- Errors: 22P02 input
create or replace function orbit.task_submit_new(
    p_credential orbit.credentials, p_queues text[], p_inputs_json text[], p_effect_policies text[],
    p_max_attempts integer[], p_idempotency_keys text[], p_requests_sha256 text[]
)
returns text[]
language plpgsql
set enable_hashjoin = off
set enable_mergejoin = off
set plan_cache_mode = force_generic_plan
set jit = off
as $$
declare
    v_count constant integer := cardinality(p_queues);
    v_task constant text := orbit.id_prefix('task', clock_timestamp());
    v_event constant text := orbit.id_prefix('evt', clock_timestamp());
    v_audit constant text := orbit.id_prefix('audit', clock_timestamp());
    v_queue orbit.queues;
    v_queue_ids text[];
    v_task_ids text[];
    v_policies text[];
    v_attempts integer[];
    v_moments timestamptz[];
    v_bodies text[];
    v_stored integer;
    v_takes_turns boolean := false;
begin
    if exists (select from orbit.application_quotas as q
            where q.application_id = p_credential.application_id and q.max_open_tasks is not null) then
        return null;
    end if;
    for v_item in 1 .. v_count loop
        if v_queue.name is null or v_queue.name is distinct from p_queues[v_item] then
            v_queue := orbit.access_queue_named(p_credential, p_queues[v_item]);
            v_takes_turns := v_takes_turns or v_queue.take_turns;
        end if;
        v_policies[v_item] := orbit.task_policy(p_credential, v_queue, p_effect_policies[v_item]);
        v_attempts[v_item] := coalesce(p_max_attempts[v_item], 3);
        if not v_queue.enabled or v_policies[v_item] not in ('safe', 'unsafe')
            or v_attempts[v_item] not between 1 and 100 then
            return null;
        end if;
        perform orbit.task_check_json('input', p_inputs_json[v_item]);
        v_queue_ids[v_item] := v_queue.queue_id;
        v_task_ids[v_item] := orbit.id_nth(v_task, v_item);
        v_moments[v_item] := greatest(clock_timestamp(), v_moments[v_item - 1] + interval '1 microsecond');
    end loop;
    v_bodies := array(
        select row_to_json(b)::text
        from unnest(v_task_ids, v_queue_ids, v_policies, v_attempts, v_moments)
            with ordinality as g (task_id, queue_id, effect_policy, max_attempts, moment, i), lateral (
            select g.task_id, p_credential.namespace_id as namespace_id, p_credential.application_id as application_id,
                p_queues[g.i] as queue, g.queue_id, 'queued' as state, 1 as revision, g.effect_policy,
                false as effect_uncertain, 0 as attempt_count, g.max_attempts, null as current_attempt_id,
                orbit.time_text(g.moment) as created_at, orbit.time_text(g.moment) as updated_at, null as result) as b
        order by g.i);
    insert into orbit.idempotency_records (
        identity_sha256, namespace_id, credential_id, action, request_sha256, response_status, response_json)
    select orbit.idempotency_identity(
            p_credential.namespace_id, coalesce(p_credential.key_scope, p_credential.credential_id), 'task.submit',
            'tasks', p_idempotency_keys[g.i]),
        p_credential.namespace_id, p_credential.credential_id, 'task.submit', p_requests_sha256[g.i], 201, g.body
    from unnest(v_bodies) with ordinality as g (body, i)
    on conflict (identity_sha256) do nothing;
    get diagnostics v_stored = row_count;
    if v_stored < v_count then
        raise exception using errcode = 'OB015', message = 'an idempotency key of the batch is in use';
    end if;
    with created as (
        insert into orbit.tasks (
            task_id, namespace_id, application_id, queue_id, state, effect_policy, input_json, max_attempts,
            available_at, created_by, created_at, updated_at)
        select g.task_id, p_credential.namespace_id, p_credential.application_id, g.queue_id, 'queued',
            g.effect_policy, p_inputs_json[g.i], g.max_attempts, g.moment, p_credential.credential_id, g.moment,
            g.moment
        from unnest(v_task_ids, v_queue_ids, v_policies, v_attempts, v_moments)
            with ordinality as g (task_id, queue_id, effect_policy, max_attempts, moment, i)
        returning task_id, queue_id, created_at),
    events as (
        insert into orbit.events (event_id, namespace_id, queue_id, task_id, type, task_revision, created_at)
        select orbit.id_nth(v_event, row_number() over ()), p_credential.namespace_id, c.queue_id, c.task_id,
            'task.created', 1, c.created_at
        from created as c)
    insert into orbit.audit_log (audit_id, namespace_id, credential_id, action, resource_type, resource_id, detail_json)
    select orbit.id_nth(v_audit, row_number() over ()), p_credential.namespace_id, p_credential.credential_id,
        'task.submitted', 'task', c.task_id, row_to_json(d)::text
    from created as c, lateral (select c.task_id, null::text as attempt_id, c.queue_id) as d;
    if v_takes_turns then
        perform orbit.task_await_turn(v_task_ids);
    end if;
    return v_bodies;
exception when sqlstate 'OB000' then  -- the whole class; rolls back the identities
    return null;
end $$;
