-- Purpose: the legacy rows whose revision an event from outside this import also has. If that event came second, both
-- are stored; if it came first, the row is quarantined. The arrays give the revisions of quarantined rows, to leave out
-- those that only repeat a revision of the same import; a row that they lack is returned (BOOT-09).
-- Locks: none.
-- Errors: none.
create or replace function seapost.bootstrap_reused_revisions_v1(
    p_migration_id int, p_keys text[], p_producers text[], p_kinds text[], p_ids text[], p_revisions bigint[])
returns table (legacy_key text, aggregate_kind text, aggregate_id text, revision bigint, is_quarantined boolean)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
    with imported as materialized (
        select b.legacy_key, r.* from seapost.bootstrap_row as b
        join seapost.aggregate_revision as r on r.event_id = b.event_id
        where b.migration_id = p_migration_id and b.outcome = 1)
    select i.legacy_key, i.aggregate_kind, i.aggregate_id, i.aggregate_revision, false from imported as i
    where seapost.bootstrap_revision_holder_v1(
        i.producer, i.aggregate_kind, i.aggregate_id, i.aggregate_revision, i.event_id) is not null
    union all
    select q.legacy_key, g.kind, g.id, g.revision, true from seapost.bootstrap_quarantine as q
    left join unnest(p_keys, p_producers, p_kinds, p_ids, p_revisions) as g (legacy_key, producer, kind, id, revision)
        on g.legacy_key = q.legacy_key
    where q.migration_id = p_migration_id and q.classification = 'revision_conflict' and not exists (
        select from imported as i
        where i.producer = g.producer and i.aggregate_kind = g.kind and i.aggregate_id = g.id
          and i.aggregate_revision = g.revision)
$$;
