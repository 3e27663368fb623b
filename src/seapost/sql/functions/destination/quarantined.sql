-- Purpose: like destination_waiting, for the quarantine. If one destination has most of it, the planner would otherwise
-- read the whole table once for every destination.
-- Locks: none.
-- Errors: none.
create or replace function seapost.destination_quarantined(
    p_destination text, out quarantined bigint, out unacknowledged bigint
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
as $$
    select count(*), count(*) filter (where c.acknowledged_at is null)
    from (select q.acknowledged_at from seapost.outbox_quarantine as q
          where q.destination = p_destination limit 100000) as c
$$;
