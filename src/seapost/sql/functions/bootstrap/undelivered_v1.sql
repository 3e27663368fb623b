-- Purpose: counts, by type and schema version, the imported events that neither the import nor a replay gave a delivery
-- to `p_destination`, or to any destination if that is null. It reads the import's routes, which outlive a purge of the
-- deliveries (BOOT-09).
-- Locks: none.
-- Errors: none.
create or replace function seapost.bootstrap_undelivered_v1(p_migration_id int, p_destination text)
returns table (event_type text, schema_version text, events bigint)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
    select s.event_type, s.schema_version, count(*)
    from seapost.bootstrap as b
    join seapost.delivery_set_event as s on s.definition_id = b.definition_id
    join seapost.bootstrap_row as r on r.migration_id = b.migration_id and r.outcome = 1
    left join seapost.event as e on e.event_id = r.event_id
    left join seapost.archived_event as a on a.event_id = r.event_id
    left join seapost.archived_kind as k on k.kind_id = a.kind_id
    where b.migration_id = p_migration_id
      and s.event_type = coalesce(e.event_type, k.event_type)
      and s.schema_version = coalesce(e.schema_version, k.schema_version)
      and not exists (
          select from seapost.delivery_set_member as m
          where m.definition_id = s.definition_id and m.event_type = s.event_type
            and m.schema_version = s.schema_version and m.mandatory
            and m.destination = coalesce(p_destination, m.destination))
      and not exists (
          select from seapost.delivery_generation as g
          where g.event_id = r.event_id and g.destination = coalesce(p_destination, g.destination))
    group by s.event_type, s.schema_version
    order by s.event_type, s.schema_version
$$;
