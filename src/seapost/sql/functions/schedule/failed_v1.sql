-- Purpose: those of a scheduled task's last 1,000 runs that have failed and wait for a retry, with the envelopes from
-- which their failure tasks are made (PER-01, TSK-06). The limit bounds the cost of a long history.
-- Locks: none.
-- Errors: none.
create or replace function seapost.schedule_failed_v1(p_seed uuid)
returns table (event_id uuid, envelope bytea)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    -- LIMIT and OFFSET make each subquery probe its primary key.
    return query
        select k.event_id, e.envelope
        from (select k.event_id from seapost.schedule_tick as k where k.seed = p_seed order by 1 desc limit 1000) as k
        cross join lateral (
            select r.event_id from seapost.delivery_ready as r
            where r.event_id = k.event_id and r.failure_count + r.lost_count > 0 limit 1) as r
        cross join lateral (
            select e.envelope from seapost.event as e
            where e.event_id = r.event_id and e.event_type ~ '^(seapost|django)[.]tasks[.]' offset 0) as e;
end $$;
