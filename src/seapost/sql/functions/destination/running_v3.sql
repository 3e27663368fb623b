-- Purpose: returns the five longest-running attempts of a destination, and the earliest time at which a leased delivery
-- became due. `is_abandoned`: the attempt's dispatcher has sent heartbeats, and no longer does. Those come first.
-- It examines up to 1,000 leases.
-- Locks: none.
-- Errors: none.
create or replace function seapost.destination_running_v3(p_destination text)
returns table (event_id uuid, event_type text, started_at timestamptz, oldest_due_at timestamptz, is_abandoned boolean)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
    select r.event_id, (select m.event_type from seapost.delivery_set_member as m where m.member_id = r.member_id),
        r.started_at, r.oldest_due_at, r.is_abandoned
    from (select l.event_id, l.member_id, s.started_at, min(l.created_at) over () as oldest_due_at,
              s.owner = any (array(
                  select h.owner from seapost.dispatcher_heartbeat as h where h.destination = p_destination
                  except
                  select d.owner from seapost.live_dispatchers as d where d.destination = p_destination))
                  as is_abandoned
          from (select l.event_id, l.member_id, l.attempt_id, l.created_at from seapost.delivery_lease as l
                where l.destination = p_destination order by l.event_id limit 1000) as l
          cross join lateral (
              select s.started_at, s.owner from seapost.delivery_attempt_start as s
              where s.event_id = l.event_id and s.attempt_id = l.attempt_id limit 1) as s
          order by is_abandoned desc, s.started_at, l.event_id limit 5) as r
    order by r.is_abandoned desc, r.started_at, r.event_id
$$;
