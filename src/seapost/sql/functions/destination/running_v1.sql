-- Purpose: returns the longest-running attempt of a destination, and the earliest time at which a leased delivery
-- became due. It examines up to 1,000 leases, and returns no row if there is none.
-- Locks: none.
-- Errors: none.
create or replace function seapost.destination_running_v1(p_destination text)
returns table (event_id uuid, started_at timestamptz, oldest_due_at timestamptz)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
    select l.event_id, s.started_at, min(l.created_at) over ()
    from (select l.event_id, l.attempt_id, l.created_at from seapost.delivery_lease as l
          where l.destination = p_destination order by l.event_id limit 1000) as l
    cross join lateral (
        select s.started_at from seapost.delivery_attempt_start as s
        where s.event_id = l.event_id and s.attempt_id = l.attempt_id limit 1) as s
    order by s.started_at, l.event_id limit 1
$$;
