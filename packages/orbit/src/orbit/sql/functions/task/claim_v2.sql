-- Purpose: claims a queue's oldest ready tasks for a worker, up to the number of free permits (TX-02, TSK-08, TSK-09).
--   Each becomes `running` and gets an attempt with the digest of its secret, a permit, a `task.started` event and an
--   audit row. The stream row is not locked. If the queue's limit leaves a wanted task waiting, a row without a task
--   comes first, and has that limit as max_running. With turns (TSK-26), available_at is that of the oldest ready
--   task, because the server takes its next lower bound from it.
-- Locks: queue row, rows of task_turns, tasks in ascending order of their id
-- Errors: OB001..OB004, OB026 a bound, OB005/OB006 queue, OB007 queue disabled
create or replace function orbit.task_claim_v2(
    p_token_sha256 bytea, p_queue text, p_worker_id text, p_max integer, p_secret_sha256 bytea[],
    p_available_from timestamptz
)
returns table (
    i integer, task_id text, attempt_id text, number integer, lease_expires_at timestamptz, available_at timestamptz,
    input_json text, max_running integer
)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set enable_hashjoin = off
set enable_mergejoin = off
set plan_cache_mode = force_generic_plan
set jit = off
as $$
#variable_conflict use_column
declare
    v_credential orbit.credentials := orbit.access_check(p_token_sha256, 'tasks:work');
    v_queue orbit.queues := orbit.access_queue_named(v_credential, p_queue);
    v_application_id text := case when v_credential.own_results then v_credential.application_id end;
    v_free integer;
    v_ids text[];
    v_oldest_at timestamptz;
    v_moment timestamptz;
    v_until timestamptz;
    v_attempt text;  -- these four are prefixes of identifiers
    v_permit text;
    v_event text;
    v_audit text;
begin
    if p_max is null or p_max not between 1 and 64 or coalesce(cardinality(p_secret_sha256), 0) < p_max
        or p_worker_id is null or char_length(p_worker_id) not between 1 and 128 then
        raise exception using errcode = 'OB026', message = case
            when p_max is null or p_max not between 1 and 64 then 'max must be 1 to 64'
            when coalesce(cardinality(p_secret_sha256), 0) < p_max then 'secret_sha256 must have at least max elements'
            else 'worker_id must be 1 to 128 characters' end;
    end if;
    -- A poll that can take nothing ends before the lock, which would cost a transaction ID and a WAL flush.
    if v_queue.enabled then
        v_ids := orbit.task_choose(
            v_queue.queue_id, 1, p_available_from, clock_timestamp(), v_application_id, p_worker_id);
        if cardinality(v_ids) = 0 then
            return;
        elsif (select count(*) from orbit.permits as p where p.queue_id = v_queue.queue_id) >= v_queue.max_running then
            max_running := v_queue.max_running;
            return next;
            return;
        end if;
    end if;
    select * into v_queue from orbit.queues as q where q.queue_id = v_queue.queue_id for update;
    if not v_queue.enabled then
        raise exception using errcode = 'OB007', message = format('queue %s is disabled', p_queue);
    end if;
    select greatest(v_queue.max_running - count(*), 0) into v_free
    from orbit.permits as p where p.queue_id = v_queue.queue_id;
    v_moment := clock_timestamp();
    v_ids := orbit.task_choose(v_queue.queue_id, least(p_max - 1, v_free) + 1, p_available_from, v_moment,
        v_application_id, p_worker_id);
    if cardinality(v_ids) > v_free then
        v_ids := v_ids[:v_free];
        max_running := v_queue.max_running;
        return next;
    end if;
    if v_queue.take_turns and cardinality(v_ids) > 0 then
        if v_queue.last_turn is not null and v_application_id is null then
            select t.available_at into v_oldest_at from orbit.tasks as t where t.task_id = v_ids[1];
            v_ids := orbit.task_take_turns(v_queue, p_worker_id, v_ids, v_oldest_at, v_moment);
        else
            delete from orbit.task_turns as w where w.task_id = any(v_ids);
        end if;
    end if;
    perform 1 from orbit.tasks as t where t.task_id = any(v_ids) order by t.task_id for update;
    v_until := v_moment + make_interval(secs => v_queue.lease_seconds);
    if cardinality(v_ids) = 0 then
        return;
    end if;
    v_attempt := orbit.id_prefix('att', v_moment);
    v_permit := orbit.id_prefix('permit', v_moment);
    v_event := orbit.id_prefix('evt', v_moment);
    v_audit := orbit.id_prefix('audit', v_moment);
    return query
        with started as (
            update orbit.tasks as t
            set state = 'running', revision = t.revision + 1, attempt_count = t.attempt_count + 1,
                current_attempt_id = orbit.id_nth(v_attempt, array_position(v_ids, t.task_id::text)),
                updated_at = v_moment
            where t.task_id = any(v_ids)
            returning array_position(v_ids, t.task_id::text) as i, t.task_id, t.current_attempt_id as attempt_id,
                t.attempt_count, t.revision, t.available_at, t.input_json),
        attempts as (
            insert into orbit.task_attempts (attempt_id, namespace_id, task_id, number, state, credential_id,
                worker_id, lease_secret_sha256, lease_expires_at, started_at)
            select s.attempt_id, v_queue.namespace_id, s.task_id, s.attempt_count, 'RUNNING',
                v_credential.credential_id, p_worker_id, p_secret_sha256[s.i], v_until, v_moment
            from started as s),
        permits as (
            insert into orbit.permits (permit_id, queue_id, attempt_id, created_at)
            select orbit.id_nth(v_permit, s.i), v_queue.queue_id, s.attempt_id, v_moment from started as s),
        events as (
            insert into orbit.events (
                event_id, namespace_id, queue_id, task_id, attempt_id, type, task_revision, created_at)
            select orbit.id_nth(v_event, s.i), v_queue.namespace_id, v_queue.queue_id, s.task_id, s.attempt_id,
                'task.started', s.revision, v_moment
            from started as s),
        audited as (
            insert into orbit.audit_log (
                audit_id, namespace_id, credential_id, action, resource_type, resource_id, detail_json)
            select orbit.id_nth(v_audit, s.i), v_queue.namespace_id, v_credential.credential_id, 'task.claimed',
                'task', s.task_id, row_to_json(d)::text
            from started as s, lateral (select s.task_id, s.attempt_id, v_queue.queue_id as queue_id) as d)
        select s.i, s.task_id::text, s.attempt_id::text, s.attempt_count, v_until,
            coalesce(v_oldest_at, s.available_at), s.input_json, null::integer
        from started as s order by s.i;
end $$;
