-- Purpose: whether the latest generation of an event at one of these destinations is a retirement that named the
-- event's ID (RTY-06). The jobs of stream_withhold have an empty list, and withdraw nothing.
-- Locks: none.
-- Errors: none.
create or replace function seapost.redelivery_is_withdrawn(p_event_id uuid, p_destinations text[])
returns boolean
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select exists (
        select from (select distinct on (g.destination) g.job_id from seapost.delivery_generation as g
                     where g.event_id = p_event_id and g.destination = any (p_destinations)
                     order by g.destination, g.generation desc) as g
        join seapost.redelivery_job as j on j.job_id = g.job_id
        where j.kind = 'retire' and j.selection -> 'eventIds' <> '[]' and not j.selection ? 'moveTo')
$$;
