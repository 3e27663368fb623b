-- Purpose: selects the next events to archive, in ID order: those older than the cutoff, acknowledged or retired, and
-- in no other archive. Unfinished and quarantined events are left for a later archive. Scans at most `p_limit` events
-- and selects at most `p_bytes` of envelopes; the first may exceed that. `last_seen` is the next cursor, or null at the
-- end.
-- Locks: none.
-- Errors: SP013 invalid argument; SP051 the archive is sealed or does not exist.
create or replace function seapost.archive_choose_v1(
    p_archive_id int, p_after uuid, p_limit int, p_bytes bigint
)
returns table (event_ids uuid[], last_seen uuid)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
#variable_conflict use_column
declare
    v_archive seapost.archive;
    v_border uuid;
begin
    if p_limit not between 1 and 10000 or p_bytes < 1 or p_after is null then
        raise exception using errcode = 'SP013',
            message = 'p_limit must be 1 to 10000, p_bytes at least 1, and p_after not null';
    end if;
    select a.* into v_archive from seapost.archive as a where a.archive_id = p_archive_id and a.sealed_at is null;
    if not found then
        raise exception using errcode = 'SP051', message = 'the archive is sealed or does not exist';
    end if;
    v_border := seapost.archive_border(v_archive.archived_before);
    if v_archive.source_kind = 'event' then
        with seen as materialized (
            select e.event_id, octet_length(e.envelope) as size, coalesce(m.archive_id = p_archive_id,
                e.created_at < v_archive.archived_before and (e.mandatory_count = 0
                    or exists (select from seapost.publication as p where p.event_id = e.event_id offset 0)
                    or seapost.archive_is_finished(e.event_id))
                and not exists (
                    select from seapost.delivery_generation as g
                    where g.event_id = e.event_id and (g.outcome is null
                        or exists (select from seapost.outbox_quarantine as q where q.event_id = g.event_id offset 0))
                    offset 0)) as is_due
            from seapost.event as e
            left join lateral (select r.archive_id from seapost.archived_event as r
                               where r.event_id = e.event_id offset 0) as m on true
            where e.event_id > p_after and e.event_id < v_border order by e.event_id limit p_limit),
        summed as (
            select s.*, sum(case when s.is_due then s.size else 0 end) over (order by s.event_id) - s.size as before
            from seen as s)
        select array_agg(s.event_id order by s.event_id) filter (where s.is_due), max(s.event_id::text)::uuid
        into event_ids, last_seen
        from summed as s where s.before < p_bytes;
    else
        with seen as materialized (
            select e.event_id, octet_length(e.envelope) as size,
                coalesce(m.archive_id = p_archive_id, e.accepted_at < v_archive.archived_before) as is_due
            from seapost.accepted_event as e
            left join lateral (select r.archive_id from seapost.archived_event as r
                               where r.event_id = e.event_id offset 0) as m on true
            where e.event_id > p_after and e.event_id < v_border order by e.event_id limit p_limit),
        summed as (
            select s.*, sum(case when s.is_due then s.size else 0 end) over (order by s.event_id) - s.size as before
            from seen as s)
        select array_agg(s.event_id order by s.event_id) filter (where s.is_due), max(s.event_id::text)::uuid
        into event_ids, last_seen
        from summed as s where s.before < p_bytes;
    end if;
    event_ids := coalesce(event_ids, '{}');
    return next;
end $$;
