-- Purpose: stores a task's return value, or why it is missing. With neither, it deletes that of an earlier attempt.
-- Once the task has its receipt, it changes nothing: a thread can return long after its attempt has timed out.
-- Locks: the task_result row.
-- Errors: 23514 the value is too large, or both are given.
create or replace function seapost.task_return_v1(p_event_id uuid, p_consumer text, p_value text, p_problem text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
begin
    if exists (select from seapost.inbox_receipt as i where i.consumer = p_consumer and i.event_id = p_event_id) then
        return;
    elsif p_value is null and p_problem is null then
        delete from seapost.task_result as r where r.event_id = p_event_id;
    else
        insert into seapost.task_result (event_id, value, problem)
        select e.event_id, p_value, p_problem from seapost.event as e where e.event_id = p_event_id
        on conflict (event_id) do update set value = excluded.value, problem = excluded.problem;
    end if;
end $$;
