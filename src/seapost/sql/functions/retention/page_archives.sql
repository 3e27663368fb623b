-- Purpose: returns the manifest digests of the approved archives with events between two IDs, together with those
-- given.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_page_archives(p_known bytea[], p_source_kind text, p_after uuid, p_to uuid)
returns bytea[]
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select coalesce(array_agg(m.digest order by m.digest), '{}')
    from (select u.digest from unnest(p_known) as u (digest)
          union
          select a.manifest_digest
          from (select distinct e.archive_id from seapost.archived_event as e
                where e.event_id > p_after and e.event_id <= p_to) as t
          join seapost.archive as a on a.archive_id = t.archive_id
          where a.source_kind = p_source_kind and exists (
              select from seapost.recovery_baseline as b
              where b.archive_id = a.archive_id and b.manifest_digest = a.manifest_digest)) as m
$$;
