-- Purpose: for `status`, the checkpoints of up to 20 unfinished jobs in these destinations, running ones first
-- (TSK-08). It examines 1,000 leases, and for waiting jobs the newest 10,000 checkpoints.
-- Locks: none.
-- Errors: none.
create or replace function seapost.task_progress_v1(p_destinations text[])
returns table (event_id uuid, destination text, state text, place text)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
    select c.event_id, c.destination::text, c.state, p.place
    from (select l.event_id, l.destination,
              case when l.expires_at > seapost.clock_now() then 'running' else 'interrupted' end as state
          from (select l.event_id, l.destination, l.expires_at from seapost.delivery_lease as l
                where l.destination = any (p_destinations) limit 1000) as l
          union all
          select r.event_id, r.destination, 'waiting'
          from (select p.event_id from seapost.task_place as p order by p.event_id desc limit 10000) as p
          cross join lateral (select r.event_id, r.destination from seapost.delivery_ready as r
                              where r.event_id = p.event_id and r.destination = any (p_destinations) limit 1) as r) as c
    cross join lateral (select p.place from seapost.task_place as p where p.event_id = c.event_id limit 1) as p
    order by c.state, c.event_id limit 20
$$;
