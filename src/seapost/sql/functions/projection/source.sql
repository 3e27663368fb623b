-- Purpose: returns the due events that a projection version must apply. It has no settings, so that the planner inlines
-- it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_source(p_name text, p_version text)
returns table (event_id uuid, digest bytea)
language sql
stable
as $$
    select s.event_id, s.digest from seapost.source_events as s
    join seapost.projection_support as u
      on u.projection_name operator(pg_catalog.=) p_name and u.projection_version operator(pg_catalog.=) p_version
     and u.event_type operator(pg_catalog.=) s.event_type and u.schema_version operator(pg_catalog.=) s.schema_version
    where not exists (
        select from seapost.projection_waived as w
        where w.event_id operator(pg_catalog.=) s.event_id and w.projection_name operator(pg_catalog.=) p_name
          and w.projection_version operator(pg_catalog.=) p_version)
      and not exists (select from seapost.projection_not_due(p_name, p_version) as n
                      where n.event_id operator(pg_catalog.=) s.event_id)
$$;
