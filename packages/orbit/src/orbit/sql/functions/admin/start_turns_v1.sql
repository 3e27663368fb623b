-- Purpose: enters the next 1,000 waiting tasks of a queue that is to take turns, and returns the last of them (TSK-26).
--   After the last batch it starts the turns and returns no row. Until then claims take the oldest tasks, so that none
--   overtakes an earlier one of its application. Each call is a short transaction, because claims and results wait.
-- Locks: queue row, rows of task_turns
-- Errors: none
create or replace function orbit.admin_start_turns_v1(p_queue_id text, p_after_at timestamptz, p_after_id text)
returns table (last_at timestamptz, last_id text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
as $$
declare
    v_batch constant integer := 1000;
    v_ids text[];
begin
    perform 1 from orbit.queues as q where q.queue_id = p_queue_id for update;
    v_ids := array(
        select t.task_id from orbit.tasks as t
        where t.queue_id = p_queue_id and t.state = 'queued'
            and (t.available_at, t.task_id) > (coalesce(p_after_at, '-infinity'), coalesce(p_after_id, ''))
        order by t.available_at, t.task_id limit v_batch);
    perform orbit.task_await_turn(v_ids);
    if cardinality(v_ids) = v_batch then
        return query select t.available_at, t.task_id::text from orbit.tasks as t where t.task_id = v_ids[v_batch];
    else
        update orbit.queues as q set last_turn = ''
        where q.queue_id = p_queue_id and q.take_turns and q.last_turn is null;
    end if;
end $$;
