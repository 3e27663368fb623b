-- Purpose: an event ID below which these destinations have nothing queued or quarantined, at most that of a day ago.
-- Heartbeats carry it, so that a subscriber's horizon stays below a delayed event (RET-10).
-- Locks: none.
-- Errors: none.
create or replace function seapost.stream_owed_from(p_destinations text[], p_moment timestamptz)
returns uuid
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select least(b.id,
        (select r.event_id from seapost.delivery_ready as r
         where r.event_id < b.id and r.destination || '' = any (p_destinations) order by 1 limit 1),
        (select l.event_id from seapost.delivery_lease as l
         where l.event_id < b.id and l.destination = any (p_destinations) order by 1 limit 1),
        (select q.event_id from seapost.outbox_quarantine as q
         where q.event_id < b.id and q.destination = any (p_destinations) order by 1 limit 1))
    from seapost.retention_border(p_moment - interval '24 hours') as b (id)
$$;
