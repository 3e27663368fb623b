-- Purpose: appends the failure task of each job in `p_ended`, unless that job has its receipt. `p_hooks` has an
-- envelope, or no bytes, for each of `p_event_ids`. A dispatcher is no producer, so a failure task must belong to its
-- job's queue. Backpressure only delays it (TSK-06).
-- Locks: those of outbox_append_prepared_v4. The caller holds the lock "delivery set".
-- Errors: SP013 a failure task does not belong to that queue; those of outbox_append_prepared_v4.
create or replace function seapost.task_enqueue_hooks(
    p_destination text, p_ended uuid[], p_event_ids uuid[], p_hooks bytea[]
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_hook bytea;
    v_type text;
begin
    for v_hook, v_type in
        select g.hook, (select e.event_type from seapost.event as e where e.event_id = g.id)
        from unnest(p_event_ids, p_hooks) as g (id, hook)
        where g.hook <> '' and g.id = any (p_ended) and seapost.task_state(g.id, p_destination) = 'failed'
    loop
        if v_type !~ '^(seapost|django)[.]tasks[.]'
           or convert_from(v_hook, 'UTF8')::jsonb ->> 'eventType' is distinct from v_type then
            raise exception using errcode = 'SP013', message = 'a failure task must be a task of the queue of its job';
        end if;
        begin
            perform seapost.outbox_append_prepared_v4(array[v_hook], null, null, null, null, null, null);
        exception when sqlstate 'SP024' then
            perform seapost.outbox_append_prepared_v4(
                array[v_hook], null, array[seapost.clock_now() + interval '5 seconds'], null, null, null, null);
        end;
    end loop;
end $$;
