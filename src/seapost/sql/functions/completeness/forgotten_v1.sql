-- Purpose: returns the archives with events beyond this outbox's horizon, if it ever archived one of these types. Only
-- their files can tell what those events were. `p_kinds` is as for completeness_produced_v1; null means any.
-- Archive 0 stands for the events that were deleted without one.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_forgotten_v1(p_kinds text[])
returns table (name text, location text, manifest_digest bytea)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select a.source_id, a.location, a.manifest_digest
    from seapost.archive as a
    left join (select t.archive_id, count(*) as n from seapost.archived_event as t group by 1) as i
        on i.archive_id = a.archive_id
    where (a.archive_id = 0 or exists (select from seapost.outbox_horizon))
      and (p_kinds is null or exists (
          select from seapost.archived_kind as k where k.event_type || ' ' || k.schema_version = any (p_kinds)))
      and a.source_kind = 'event' and a.sealed_at is not null
      and (a.archive_id = 0 or coalesce(a.lost_count, a.member_count) > coalesce(i.n, 0))
    order by a.archive_id
$$;
