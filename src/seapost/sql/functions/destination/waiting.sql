-- Purpose: returns the size and age of a destination's backlog for destination_status, from at most the first 100,000
-- entries of the claim index. It is a function because a view cannot force that index, and with statistics from an
-- empty table the planner would read the whole backlog (F83).
-- Locks: none.
-- Errors: none.
create or replace function seapost.destination_waiting(
    p_destination text, out pending bigint, out due bigint, out oldest_created_at timestamptz,
    out next_available_at timestamptz
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
as $$
    select count(*), count(*) filter (where c.available_at <= (select seapost.clock_now())),
        min(c.created_at), min(c.available_at)
    from (select r.available_at, r.created_at from seapost.delivery_ready as r
          where r.destination = p_destination and not r.blocked and not r.scheduled
          order by r.suspect, r.lane, r.available_at limit 100000) as c
$$;
