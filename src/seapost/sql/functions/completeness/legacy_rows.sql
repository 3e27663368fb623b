-- Purpose: counts the quarantined legacy rows that may affect a projection: those whose event type is unknown, routed
-- to it or handled by it. A waiver covers the rows set aside before it, for every version: they are not events.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_legacy_rows(p_name text)
returns bigint
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select count(*)
    from seapost.bootstrap_quarantine as q
    where (q.event_type is null
       or exists (select from seapost.delivery_set_member as m
                  where m.projection_name = p_name and m.event_type = q.event_type
                    and m.schema_version = q.schema_version)
       or exists (select from seapost.projection_support as u
                  where u.projection_name = p_name and u.event_type = q.event_type
                    and u.schema_version = q.schema_version))
      and not exists (select from seapost.projection_waiver as w
                      where w.projection_name = p_name and w.kind = 'legacy_rows' and w.waived_at >= q.quarantined_at)
$$;
