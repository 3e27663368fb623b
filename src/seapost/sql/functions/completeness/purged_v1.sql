-- Purpose: returns the archives that hold purged events which a projection version has yet to apply.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_purged_v1(p_name text, p_version text)
returns table (name text, location text, manifest_digest bytea)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select r.source_id, r.location, r.manifest_digest
    from seapost.projection_version as v
    join seapost.projection_support as u on u.projection_name = p_name and u.projection_version = p_version
    join seapost.archived_kind as k on k.event_type = u.event_type and k.schema_version = u.schema_version
    join seapost.archived_event as t on t.kind_id = k.kind_id
    join seapost.archive as r on r.archive_id = t.archive_id
    join seapost.source_floor as f on f.source_kind = r.source_kind and t.event_id < f.floor
    where v.projection_name = p_name and v.projection_version = p_version
      and not exists (select from seapost.inbox_receipt as i
                      where i.consumer = v.receipt_key and i.event_id = t.event_id)
      and not exists (select from seapost.event as e where e.event_id = t.event_id)
      and not exists (select from seapost.cancelled_events as c where c.event_id = t.event_id)
      and not exists (select from seapost.accepted_event as a where a.event_id = t.event_id)
      and not exists (select from seapost.projection_waiver as w
                      where w.event_id = t.event_id and w.projection_name = p_name and w.projection_version = p_version)
    group by r.archive_id
    order by r.archive_id
$$;
