-- Purpose: in a producer's database, returns its events, due or not, in ranges of revisions from `p_from` and below
-- `p_to`. `p_types` are event types without their versions; null means any, even a cancelled event. `subject` is
-- PRODUCER/KIND/ID/REVISION. A purged event has its archive's coordinates.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.completeness_revisions_v1(
    p_producers text[], p_kinds text[], p_ids text[], p_from bigint[], p_to bigint[], p_types text[]
)
returns table (
    subject text, event_id uuid, digest bytea, archive_name text, archive_location text, archive_digest bytea
)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
#variable_conflict use_column
begin
    if cardinality(p_producers) > 10000 or cardinality(p_producers) <> any (
        array[cardinality(p_kinds), cardinality(p_ids), cardinality(p_from), cardinality(p_to)]) then
        raise exception using errcode = 'SP013', message = 'array arguments must have the same length, at most 10000';
    end if;
    return query
    select concat_ws('/', u.producer, u.kind, u.id, f.revision), f.event_id, f.digest, f.name, f.location, f.manifest
    from unnest(p_producers, p_kinds, p_ids, p_from, p_to) as u (producer, kind, id, low, high)
    cross join lateral (
        select e.aggregate_revision, e.event_id, e.digest, null::text, null::text, null::bytea from seapost.event as e
        where e.aggregate_id = u.id and e.aggregate_revision >= u.low and e.aggregate_revision < u.high
          and e.aggregate_kind = u.kind and convert_from(e.envelope, 'UTF8')::jsonb ->> 'producer' = u.producer
          and (split_part(e.event_type, '@', 1) = any (p_types)) is not false
        union all
        select t.aggregate_revision, t.event_id, t.digest, r.source_id::text, r.location::text, r.manifest_digest
        from seapost.archived_event as t
        join seapost.archived_kind as k on k.kind_id = t.kind_id
        join seapost.archive as r on r.archive_id = t.archive_id and r.source_kind = 'event'
        where t.aggregate_id = u.id and t.aggregate_revision >= u.low and t.aggregate_revision < u.high
          and k.aggregate_kind = u.kind and k.producer = u.producer
          and (split_part(k.event_type, '@', 1) = any (p_types)) is not false
          and not exists (select from seapost.event as e where e.event_id = t.event_id offset 0))
        as f (revision, event_id, digest, name, location, manifest)
    where p_types is null
       or not exists (select from seapost.cancelled_events as c where c.event_id = f.event_id offset 0);
end $$;
