-- Purpose: writes what attempt_confirm_v3 writes, for several attempts, with one statement per table; a test
--   compares the rows of both. Results get consecutive sequences in the order of the arrays (JRN-18). The caller holds
--   the queues, tasks and attempts.
-- Locks: permit rows, then the stream row if there is a result
-- Errors: 55000 isolation level, 23514 no stream row or no valid snapshot
create or replace function orbit.attempt_settle_batch(
    p_credential orbit.credentials, p_attempt_ids text[], p_task_ids text[], p_outcomes text[], p_effects text[],
    p_retryables boolean[], p_results_json text[], p_fingerprints text[]
)
returns void
language plpgsql
as $$
declare
    v_now constant timestamptz := clock_timestamp();
    v_now_text constant text := orbit.time_text(v_now);
    v_event constant text := orbit.id_prefix('evt', v_now);
    v_receipt constant text := orbit.id_prefix('rcpt', v_now);
    v_audit constant text := orbit.id_prefix('audit', v_now);
    v_new record;
    v_sequence bigint;
begin
    if 'failed' = any(p_outcomes) then
        perform orbit.task_spare_attempt(g.task_id, false)
        from unnest(p_task_ids, p_outcomes, p_results_json) as g (task_id, outcome, result_json)
        where g.outcome = 'failed' and orbit.task_is_stop(g.result_json);
        update orbit.task_attempts as a
        set failure = left(p_results_json[array_position(p_attempt_ids, a.attempt_id::text)], 1000)
        where a.attempt_id = any(p_attempt_ids)
          and p_outcomes[array_position(p_attempt_ids, a.attempt_id::text)] = 'failed';
    end if;
    update orbit.task_attempts as a
    set state = case p_outcomes[array_position(p_attempt_ids, a.attempt_id::text)]
            when 'succeeded' then 'SUCCEEDED' when 'failed' then 'FAILED' else 'ABANDONED' end,
        finished_at = v_now
    where a.attempt_id = any(p_attempt_ids);
    delete from orbit.permits as p where p.attempt_id = any(p_attempt_ids);
    with changed as (
        update orbit.tasks as t
        set revision = t.revision + 1, updated_at = v_now,
            (state, effect_uncertain, result_json, current_attempt_id, available_at) = (
                select n.state, n.effect_uncertain, case when n.state <> 'queued' then p_results_json[g.i] end,
                    case when n.state <> 'queued' then t.current_attempt_id end,
                    case when n.state <> 'queued' then t.available_at
                        else orbit.task_ready_at(t, p_results_json[g.i], v_now) end
                from array_position(p_task_ids, t.task_id::text) as g (i),
                    orbit.task_next_state(p_outcomes[g.i], p_effects[g.i], p_retryables[g.i], t) as n)
        where t.task_id = any(p_task_ids)
        returning array_position(p_task_ids, t.task_id::text) as i, t.queue_id, t.state, t.revision,
            t.application_id, orbit.task_snapshot(t) as snapshot)
    select array_agg(c.queue_id) as queue_ids, array_agg(c.state) as states, array_agg(c.revision) as revisions,
        array_agg(c.snapshot) as snapshots, array_agg(orbit.id_nth(v_event, c.i)) as event_ids,
        array_agg(case c.state when 'queued' then 'task.requeued' else 'task.' || c.state end) as types,
        min(c.i) filter (where c.state <> 'queued') as first_result, array_agg(c.application_id) as application_ids
    into v_new from (select * from changed order by changed.i) as c;
    if 'queued' = any(v_new.states) then
        perform orbit.task_await_turn(p_task_ids);
    end if;

    insert into orbit.events (event_id, namespace_id, queue_id, task_id, attempt_id, type, task_revision, created_at)
    select g.event_id, p_credential.namespace_id, g.queue_id, g.task_id, g.attempt_id, g.type, g.revision, v_now
    from unnest(v_new.event_ids, v_new.queue_ids, p_task_ids, p_attempt_ids, v_new.types, v_new.revisions)
        as g (event_id, queue_id, task_id, attempt_id, type, revision);
    -- the first result locks the stream row; the others are written under that lock
    if v_new.first_result is not null then
        v_sequence := orbit.journal_append(v_new.event_ids[v_new.first_result], p_credential.namespace_id,
            v_new.queue_ids[v_new.first_result], p_task_ids[v_new.first_result], v_new.types[v_new.first_result],
            v_new.snapshots[v_new.first_result], v_new.application_ids[v_new.first_result]);
    end if;
    with items as materialized (
        select g.*, orbit.id_nth(v_receipt, g.i) as receipt_id, case when g.task_state <> 'queued' then
            v_sequence - 1 + count(*) filter (where g.task_state <> 'queued') over (order by g.i) end as sequence
        from unnest(v_new.event_ids, v_new.queue_ids, p_task_ids, p_attempt_ids, v_new.types, v_new.revisions,
            v_new.states)
            with ordinality as g (event_id, queue_id, task_id, attempt_id, event_type, task_revision, task_state, i)),
    journal as (
        insert into orbit.result_events (
            event_id, namespace_id, queue_id, task_id, type, sequence, snapshot_json, application_id)
        select g.event_id, p_credential.namespace_id, g.queue_id, g.task_id, g.event_type, g.sequence,
            v_new.snapshots[g.i], v_new.application_ids[g.i]
        from items as g where g.sequence > v_sequence),
    receipts as (
        insert into orbit.execution_receipts (
            receipt_id, namespace_id, task_id, attempt_id, event_id, request_sha256, response_json, created_at)
        select g.receipt_id, p_credential.namespace_id, g.task_id, g.attempt_id, g.event_id, p_fingerprints[g.i],
            row_to_json(b)::text, v_now
        from items as g, lateral (select g.receipt_id, g.task_id, g.attempt_id, g.task_state, g.task_revision,
            g.event_id, g.event_type, g.sequence, v_now_text as confirmed_at) as b)
    insert into orbit.audit_log (audit_id, namespace_id, credential_id, action, resource_type, resource_id, detail_json)
    select orbit.id_nth(v_audit, g.i), p_credential.namespace_id, p_credential.credential_id,
        'task.result.confirmed', 'task', g.task_id, row_to_json(d)::text
    from items as g,
        lateral (select g.task_id, g.attempt_id, g.event_id, g.event_type, g.task_revision, g.sequence) as d;
end $$;
