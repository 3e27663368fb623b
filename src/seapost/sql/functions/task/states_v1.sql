-- Purpose: for operators, the state of each of these events that is a job. Celery's jobs do not read
-- `succeeded`, because Celery has the outcome: one that went to its broker is `relayed`, and one that ran here is
-- `finished`, also if it asked for a retry or had expired. The path of a task is at the end of its envelope (TSK-08).
-- A job whose lease has expired is `interrupted`, and one that was given up is `retired`.
-- Locks: none.
-- Errors: none.
create or replace function seapost.task_states_v1(p_event_ids uuid[])
returns table (event_id uuid, destination text, state text)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
begin
    return query
    select u.id, c.destination, case
        when c.state = 'running' and exists (
            select from seapost.delivery_lease as l
            where l.event_id = u.id and l.destination = c.destination and l.expires_at <= seapost.clock_now())
            then 'interrupted'
        when c.state = 'failed' and exists (
            select from seapost.delivery_retired as g where g.event_id = u.id and g.destination = c.destination)
            then 'retired'
        when c.state <> 'succeeded' then c.state
        when position(',"task":"celery:'::bytea in substring(c.envelope from length(c.envelope) - 1024)) = 0
            then c.state
        when position('"relay":{"'::bytea in c.envelope) > 0 then 'relayed' else 'finished' end
    from unnest(p_event_ids) as u (id)
    cross join lateral (
        select d.destination::text, seapost.task_state(u.id, d.destination) as state, e.envelope
        from seapost.event as e join seapost.delivery as d on d.event_id = u.id
        where e.event_id = u.id and e.event_type ~ '^(seapost|django)[.]tasks[.]' and d.destination ~ '^(queue|tasks)-'
        limit 1) as c;
end $$;
