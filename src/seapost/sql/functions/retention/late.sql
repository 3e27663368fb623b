-- Purpose: the stored acknowledgements of a range of events that came more than a day after the time in the event's ID.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_late(p_after uuid, p_to uuid)
returns table (event_id uuid, delivered_at timestamptz, member_id int)
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select a.event_id, a.acknowledged_at,
        (select d.member_id from seapost.delivery as d where d.event_id = a.event_id and d.destination = a.destination)
    from seapost.delivery_acknowledgement as a
    where a.event_id > p_after and a.event_id <= p_to
      -- retention_moment, inlined to save a function call per row
      and a.acknowledged_at > to_timestamp(('x' || left(replace(a.event_id::text, '-', ''), 12))::bit(48)::bigint / 1000
          + 86400)
$$;
