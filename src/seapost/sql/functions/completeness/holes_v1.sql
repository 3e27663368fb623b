-- Purpose: returns the ranges of revisions that lie before an event which a projection version has yet to apply, from
-- the first one whose type this database does not know, or whose event it needs and lacks: that may have been
-- cancelled. Only a producer or an archive can tell whether the version may pass over them (OPS-11).
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_holes_v1(p_name text, p_version text, p_limit int)
returns table (producer text, kind text, id text, low bigint, high bigint)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
    with unapplied as (
        select s.aggregate_kind, s.aggregate_id, s.aggregate_revision, coalesce(
            (select a.producer from seapost.accepted_event as a where a.event_id = s.event_id),
            (select convert_from(e.envelope, 'UTF8')::jsonb ->> 'producer' from seapost.event as e
             where e.event_id = s.event_id),
            (select k.producer from seapost.archived_event as t
             join seapost.archived_kind as k on k.kind_id = t.kind_id where t.event_id = s.event_id)) as producer
        from seapost.source_events as s
        join seapost.projection_support as u on u.projection_name = p_name and u.projection_version = p_version
         and u.event_type = s.event_type and u.schema_version = s.schema_version
        join seapost.projection_version as v on v.projection_name = p_name and v.projection_version = p_version
        where s.aggregate_revision > 1 and not exists (
            select from seapost.inbox_receipt as i where i.consumer = v.receipt_key and i.event_id = s.event_id)
        offset 0),
    ranges as (
        select n.*, coalesce(lag(n.aggregate_revision) over (
            partition by n.producer, n.aggregate_kind, n.aggregate_id order by n.aggregate_revision), 0) as previous
        from unapplied as n)
    select r.producer, r.aggregate_kind, r.aggregate_id, coalesce(k.revision, f.revision), r.aggregate_revision
    from ranges as r
    left join seapost.projection_aggregate as a
        on (a.projection_name, a.projection_version, a.producer, a.aggregate_kind, a.aggregate_id)
         = (p_name, p_version, r.producer, r.aggregate_kind, r.aggregate_id)
    cross join lateral (
        select g.revision
        from (select generate_series(greatest(r.previous, a.revision) + 1, r.aggregate_revision - 1)) as g (revision)
        where not exists (
            select from seapost.projection_revision_types(r.producer, r.aggregate_kind, r.aggregate_id, g.revision) as t
            where t.event_id is not null
               or split_part(t.event_type, '@', 1) <> all (seapost.projection_needed_types(p_name, p_version))
            offset 0)
        limit 1) as f
    left join lateral (  -- past a range that the producer is known to have skipped
        select w.revision from seapost.projection_skipped(r.producer, r.aggregate_kind, r.aggregate_id, f.revision) as s
        cross join lateral seapost.projection_awaited_v1(p_name, p_version, array[r.producer], array[r.aggregate_kind],
            array[r.aggregate_id], array[least(s.revision + 1, r.aggregate_revision)], array[r.aggregate_revision]) as w
        ) as k on true
    where r.aggregate_revision > r.previous + 1 and k.revision is distinct from r.aggregate_revision
    limit p_limit
$$;
