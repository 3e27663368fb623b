-- Purpose: removes the waiting deliveries of these events from a destination's queue, for a retirement, and returns
-- their event IDs. Leased deliveries stay.
-- Locks: the rows deleted.
-- Errors: none.
create or replace function seapost.redelivery_dequeue(p_destination text, p_event_ids uuid[])
returns setof uuid
language sql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
    delete from seapost.delivery_ready as r where r.event_id = any (p_event_ids) and r.destination = p_destination
    returning r.event_id
$$;
