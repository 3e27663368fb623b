-- Purpose: a stored or archived event other than `p_event_id` that has this revision of an aggregate, or null. At guard
-- level lean, aggregate_revision has imported events only (BOOT-09).
-- Locks: none.
-- Errors: none.
create or replace function seapost.bootstrap_revision_holder_v1(
    p_producer text, p_kind text, p_id text, p_revision bigint, p_event_id uuid)
returns uuid
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
    select r.event_id from seapost.aggregate_revision as r
    where r.producer = p_producer and r.aggregate_kind = p_kind and r.aggregate_id = p_id
      and r.aggregate_revision = p_revision and r.event_id <> p_event_id
    union all
    select e.event_id from seapost.event as e
    where e.aggregate_id = p_id and e.aggregate_revision = p_revision and e.aggregate_kind = p_kind
      and e.event_id <> p_event_id and convert_from(e.envelope, 'UTF8')::jsonb ->> 'producer' = p_producer
    union all
    select t.event_id from seapost.archived_event as t
    join seapost.archived_kind as k on k.kind_id = t.kind_id
    join seapost.archive as a on a.archive_id = t.archive_id and a.source_kind = 'event'
    where t.aggregate_id = p_id and t.aggregate_revision = p_revision and k.aggregate_kind = p_kind
      and t.event_id <> p_event_id and k.producer = p_producer
    limit 1
$$;
