-- Purpose: enters those of the tasks that are queued, in a queue that takes turns, in `task_turns` (TSK-26). One that
--   is not ready yet waits under the application '', where the search for the next application does not meet it. The
--   caller holds the queue row, or has just created the tasks.
-- Locks: their rows of task_turns
-- Errors: none
create or replace function orbit.task_await_turn(p_task_ids text[])
returns void
language plpgsql
set enable_seqscan = off
set plan_cache_mode = force_generic_plan
as $$
begin
    insert into orbit.task_turns as w (task_id, queue_id, application_id, available_at, is_suspect)
    select t.task_id, t.queue_id, case when t.available_at <= clock_timestamp() then t.application_id else '' end,
        t.available_at, t.is_suspect
    from (select distinct unnest(p_task_ids)) as g (task_id),
        lateral (select * from orbit.tasks as t where t.task_id = g.task_id limit 1) as t  -- a key lookup (GEN-11)
    where t.state = 'queued' and (select q.take_turns from orbit.queues as q where q.queue_id = t.queue_id)
    on conflict (task_id) do update
    set application_id = excluded.application_id, available_at = excluded.available_at, is_suspect = excluded.is_suspect
    where (w.*) is distinct from (excluded.*);
end $$;
