-- Purpose: stores the types of events that another database has and did not deliver here, so that any projection
-- version that does not need them can pass over their revisions. Known ones are ignored (OPS-11).
-- Locks: the rows it inserts, in the order of their key.
-- Errors: SP013 invalid argument; 23514 a revision is out of range.
create or replace function seapost.projection_note_revisions_v1(
    p_producers text[], p_kinds text[], p_ids text[], p_revisions bigint[], p_event_types text[]
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
begin
    if cardinality(p_producers) > 10000 or cardinality(p_producers) <> any (
        array[cardinality(p_kinds), cardinality(p_ids), cardinality(p_revisions), cardinality(p_event_types)]) then
        raise exception using errcode = 'SP013', message = 'array arguments must have the same length, at most 10000';
    end if;
    insert into seapost.remote_revision (producer, aggregate_kind, aggregate_id, revision, event_type)
    select u.producer, u.kind, u.id, u.revision, u.event_type
    from unnest(p_producers, p_kinds, p_ids, p_revisions, p_event_types) as u (producer, kind, id, revision, event_type)
    where not exists (select from seapost.projection_revision_types(u.producer, u.kind, u.id, u.revision) as t
                      where t.event_type = u.event_type offset 0)
    order by u.producer collate "C", u.kind collate "C", u.id collate "C", u.revision, u.event_type collate "C"
    on conflict do nothing;
end $$;
