-- Purpose: sets the deadline of a running attempt to now + lease_seconds (TX-07, TSK-20), without an event, audit row
--   or new revision. Every transaction that ends an attempt locks its row, so the state read under the lock is current.
--   A null progress keeps the last one (TSK-27).
-- Locks: attempt row
-- Errors: OB001..OB004, OB009, OB010, with result_awaited if the worker should finish although its lease has expired;
--   OB026, 22P02 progress
create or replace function orbit.attempt_heartbeat_v2(
    p_token_sha256 bytea, p_attempt_id text, p_secret_sha256 bytea, p_progress_json text
)
returns timestamptz
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_found record := orbit.attempt_read(
        orbit.access_check_holder(p_token_sha256, 'tasks:work', array[p_attempt_id]), p_attempt_id);
    v_attempt orbit.task_attempts;
    v_seconds integer;
    v_deadline timestamptz;
begin
    if char_length(p_progress_json) > 4096 then
        raise exception using errcode = 'OB026', message = 'progress must be at most 4096 characters';
    end if;
    perform p_progress_json::json;
    select * into v_attempt from orbit.task_attempts as a where a.attempt_id = p_attempt_id for update;
    if v_attempt.state = 'EXPIRED' and orbit.secret_equals(p_secret_sha256, v_attempt.lease_secret_sha256) and (
            select t.state = 'needs_review' and t.current_attempt_id = p_attempt_id
            from orbit.tasks as t where t.task_id = v_attempt.task_id) then
        raise exception using errcode = 'OB010', detail = '{"result_awaited":true}',
            message = format('the lease of attempt %s has expired, but its result is still accepted', p_attempt_id);
    end if;
    if v_attempt.state <> 'RUNNING' or not orbit.secret_equals(p_secret_sha256, v_attempt.lease_secret_sha256)
        or p_attempt_id is distinct from (
            select t.current_attempt_id from orbit.tasks as t where t.task_id = v_attempt.task_id) then
        raise exception using errcode = 'OB010',
            message = format('attempt %s has ended or the lease secret does not match', p_attempt_id);
    end if;
    select q.lease_seconds into v_seconds from orbit.queues as q where q.queue_id = (v_found.task).queue_id;
    update orbit.task_attempts as a set lease_expires_at = clock_timestamp() + make_interval(secs => v_seconds),
        progress_json = coalesce(p_progress_json, a.progress_json)
    where a.attempt_id = p_attempt_id
    returning a.lease_expires_at into v_deadline;
    return v_deadline;
end $$;
