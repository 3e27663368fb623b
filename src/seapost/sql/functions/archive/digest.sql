-- Purpose: returns the digest of an archive's registered events: SHA-256 over the digests of groups of 10,000 events.
-- Each group's digest covers the IDs and envelope digests, in ID order. It can be recomputed from the events alone.
-- Locks: none.
-- Errors: none.
create or replace function seapost.archive_digest(p_archive_id int, out member_count bigint, out digest bytea)
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select coalesce(sum(g.size), 0), sha256(coalesce(string_agg(g.digest, '' order by g.number), ''))
    from (select n.number, count(*) as size,
              sha256(string_agg(uuid_send(n.event_id) || n.digest, '' order by n.event_id)) as digest
          from (select m.event_id, m.digest, (row_number() over (order by m.event_id) - 1) / 10000 as number
                from seapost.archived_event as m
                where m.archive_id = p_archive_id
                  and m.event_id between (select min(f.first_event_id::text)::uuid from seapost.archive_file as f
                                          where f.archive_id = p_archive_id)
                      and (select max(f.last_event_id::text)::uuid from seapost.archive_file as f
                           where f.archive_id = p_archive_id)) as n
          group by n.number) as g
$$;
