-- Purpose: whether every delivery that an event's append created is acknowledged or retired.
-- Locks: none.
-- Errors: none.
create or replace function seapost.archive_is_finished(p_event_id uuid)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set plan_cache_mode = force_generic_plan
as $$
begin
    return not exists (
        select from seapost.delivery as d
        where d.event_id = p_event_id
          and not exists (select from seapost.delivery_acknowledgement as a
                          where a.event_id = d.event_id and a.destination = d.destination offset 0)
          and not exists (select from seapost.delivery_generation as g
                          where g.event_id = d.event_id and g.destination = d.destination
                            and g.outcome = 'retired' offset 0));
end $$;
