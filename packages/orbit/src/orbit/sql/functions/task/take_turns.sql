-- Purpose: replaces a queue's oldest ready tasks by as many, one from each waiting application in turn, and removes
--   them from `task_turns` (TSK-26). A round continues where the last claim ended. It reads the index backwards,
--   where it meets each application's newest entry and not the dead ones of its claimed tasks. p_from is the oldest
--   task's available_at. The caller holds the queue row.
-- Locks: rows of task_turns
-- Errors: none
create or replace function orbit.task_take_turns(
    p_queue orbit.queues, p_worker_id text, p_oldest text[], p_from timestamptz, p_until timestamptz
)
returns text[]
language plpgsql
as $$
declare
    v_last text := p_queue.last_turn;
    v_next text;
    v_may_take_suspect boolean := true;
    v_due text[];
    v_entry record;
    v_ids text[] := '{}';
begin
    -- Tasks that have become ready join their applications. One of the oldest has no entry if its submission overlapped
    -- the change of the queue.
    with due as (
        delete from orbit.task_turns as w where w.task_id = any(array(
            select d.task_id from orbit.task_turns as d
            where d.queue_id = p_queue.queue_id and d.application_id = '' and d.available_at between p_from and p_until
            order by d.available_at, d.task_id limit 500))
        returning w.task_id)
    select array_agg(d.task_id) into v_due from due as d;
    perform orbit.task_await_turn(p_oldest || v_due);

    while cardinality(v_ids) < cardinality(p_oldest) loop
        select w.application_id into v_next from orbit.task_turns as w
        where w.queue_id = p_queue.queue_id and w.application_id > '' and w.application_id < coalesce(v_last, '~')
            and w.available_at between p_from and p_until and (v_may_take_suspect or not w.is_suspect)
        order by w.application_id desc limit 1;
        if v_next is null then
            exit when v_last is null;
            v_last := null;  -- the next round; '~' follows every ID
            continue;
        end if;
        select w.task_id, w.is_suspect into v_entry from orbit.task_turns as w
        where w.queue_id = p_queue.queue_id and w.application_id = v_next
            and w.available_at between p_from and p_until and (v_may_take_suspect or not w.is_suspect)
        order by w.available_at, w.task_id limit 1;
        if v_entry.is_suspect then
            v_may_take_suspect := false;
            continue when orbit.task_suspect_runs(p_queue.queue_id, p_worker_id);
        end if;
        delete from orbit.task_turns as w where w.task_id = v_entry.task_id;
        -- An entry outlives its task's wait if the submission overlapped the end of earlier turns.
        if (select t.state = 'queued' from orbit.tasks as t where t.task_id = v_entry.task_id) then
            v_ids := v_ids || v_entry.task_id::text;
            v_last := v_next;
        end if;
    end loop;
    update orbit.queues as q set last_turn = v_last where q.queue_id = p_queue.queue_id and q.last_turn <> v_last;
    return v_ids;
end $$;
