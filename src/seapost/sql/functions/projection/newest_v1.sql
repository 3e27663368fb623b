-- Purpose: the highest ID among the events that this database has appended or accepted, for projection_fetched_v1.
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_newest_v1()
returns uuid
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select greatest('00000000-0000-0000-0000-000000000000',
        (select e.event_id from seapost.event as e order by 1 desc limit 1),
        (select a.event_id from seapost.accepted_event as a order by 1 desc limit 1))
$$;
