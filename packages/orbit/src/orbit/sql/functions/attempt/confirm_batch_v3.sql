-- Purpose: confirms up to 64 attempts in one transaction. Each item gets the response that attempt_confirm_v3 would
--   give if the items were sent in sequence (TSK-11). `limit 1` forces a key lookup regardless of the statistics
--   (GEN-11).
-- Locks: all queues, all tasks, all attempts, each in key order (LCK-09); then permits and the stream row (LCK-01)
-- Errors: OB001..OB004, OB026 a bound, 22P02 result; a refused item is a row with OB009, OB010 or OB011
create or replace function orbit.attempt_confirm_batch_v3(
    p_token_sha256 bytea, p_attempt_ids text[], p_secrets_sha256 bytea[], p_outcomes text[], p_effects text[],
    p_retryables boolean[], p_results_json text[]
)
returns table (response_json text, replayed boolean, error_state text, wake_queue_id text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_hashjoin = off
set enable_mergejoin = off
set plan_cache_mode = force_generic_plan
set jit = off
as $$
declare
    v_credential orbit.credentials := orbit.access_check_holder(p_token_sha256, 'tasks:work', p_attempt_ids);
    v_fingerprints text[];
    v_errors text[];
    v_queue_ids text[];  -- these three have one element per item, null where it is refused
    v_task_ids text[];
    v_attempt_ids text[];
    v_new integer[];
    v_retryables boolean[];  -- one for each element of v_new
begin
    if coalesce(cardinality(p_attempt_ids), 0) not between 1 and 64 then
        raise exception using errcode = 'OB026', message = 'items must have 1 to 64 elements';
    end if;
    for v_item in 1 .. cardinality(p_attempt_ids) loop
        if (p_outcomes[v_item] in ('succeeded', 'failed') and p_effects[v_item] in ('none', 'unknown')
            or p_outcomes[v_item] = 'cancelled' and p_effects[v_item] = 'none') is not true
            or p_retryables[v_item] is null then
            raise exception using errcode = 'OB026', message = 'outcome must be succeeded or failed with effect none '
                'or unknown, or cancelled with effect none; retryable must be true or false';
        end if;
        perform orbit.task_check_json('result', coalesce(p_results_json[v_item], 'null'));
        v_fingerprints[v_item] := orbit.attempt_fingerprint(
            p_outcomes[v_item], p_effects[v_item], p_retryables[v_item], p_results_json[v_item]);
    end loop;
    with checked as materialized (
        select g.i, a.attempt_id, a.task_id, t.queue_id, case
            when t.namespace_id is distinct from v_credential.namespace_id
                or v_credential.own_results and t.application_id <> v_credential.application_id
                or not orbit.access_queue_in_scope(v_credential, t.queue_id) then 'OB009'
            when not orbit.secret_equals(p_secrets_sha256[g.i], a.lease_secret_sha256) then 'OB010' end as error
        from unnest(p_attempt_ids) with ordinality as g (attempt_id, i)
        left join lateral (
            select * from orbit.task_attempts as a where a.attempt_id = g.attempt_id limit 1) as a on true
        left join lateral (select * from orbit.tasks as t where t.task_id = a.task_id limit 1) as t on true)
    select array_agg(c.error order by c.i), array_agg(case when c.error is null then c.queue_id end order by c.i),
        array_agg(case when c.error is null then c.task_id end order by c.i),
        array_agg(case when c.error is null then c.attempt_id end order by c.i)
    into v_errors, v_queue_ids, v_task_ids, v_attempt_ids from checked as c;
    perform orbit.task_relax_commit();

    perform 1 from orbit.queues as q where q.queue_id = any(v_queue_ids) order by q.queue_id for update;
    perform 1 from orbit.tasks as t where t.task_id = any(v_task_ids) order by t.task_id for update;
    perform 1 from orbit.task_attempts as a where a.attempt_id = any(v_attempt_ids) order by a.attempt_id for update;
    -- the first item of each attempt that may confirm
    select coalesce(array_agg(f.i), '{}'), array_agg(f.retryable) into v_new, v_retryables
    from (
        select distinct on (g.attempt_id) g.i, p_retryables[g.i] and a.state <> 'ABANDONED' as retryable
        from unnest(v_attempt_ids) with ordinality as g (attempt_id, i),
            lateral (select * from orbit.task_attempts as a where a.attempt_id = g.attempt_id limit 1) as a,
            lateral (select * from orbit.tasks as t where t.task_id = a.task_id limit 1) as t
        where orbit.attempt_may_confirm(
            a.state, t.current_attempt_id = a.attempt_id, t.state, p_outcomes[g.i], p_effects[g.i])
        order by g.attempt_id, g.i) as f;
    if cardinality(v_new) > 0 then
        perform orbit.attempt_settle_batch(v_credential, array_agg(v_attempt_ids[n.i]), array_agg(v_task_ids[n.i]),
            array_agg(p_outcomes[n.i]), array_agg(p_effects[n.i]), array_agg(n.retryable),
            array_agg(p_results_json[n.i]), array_agg(v_fingerprints[n.i]))
        from (select * from unnest(v_new, v_retryables) as u (i, retryable) order by u.i) as n;
    end if;
    return query
        select case when r.request_sha256 = g.fingerprint then r.response_json end, g.i <> all(v_new),
            coalesce(g.error, case when r.request_sha256 is null then 'OB010'
                when r.request_sha256 <> g.fingerprint then 'OB011' end),
            case when g.i = any(v_new) then g.queue_id end
        from unnest(v_attempt_ids, v_queue_ids, v_fingerprints, v_errors)
            with ordinality as g (attempt_id, queue_id, fingerprint, error, i)
        left join lateral (
            select * from orbit.execution_receipts as r where r.attempt_id = g.attempt_id limit 1) as r on true
        order by g.i;
end $$;
