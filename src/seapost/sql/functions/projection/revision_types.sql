-- Purpose: the types of the known events with one revision of an aggregate: appended here, accepted, archived, or
-- reported by another database. A cancelled event has the type `seapost.cancelled@1`, which no projection needs. It has
-- no settings, so that the planner inlines it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_revision_types(p_producer text, p_kind text, p_id text, p_revision bigint)
returns table (event_type text, event_id uuid)
language sql
stable
as $$
    select coalesce((select 'seapost.cancelled@1' from seapost.cancelled_events as c where c.event_id = e.event_id),
        e.event_type), e.event_id
    from seapost.event as e
    where e.aggregate_id = p_id and e.aggregate_revision = p_revision and e.aggregate_kind = p_kind
      and pg_catalog.convert_from(e.envelope, 'UTF8')::pg_catalog.jsonb ->> 'producer' = p_producer
    union all
    select a.event_type, a.event_id from seapost.accepted_event as a
    where a.aggregate_id = p_id and a.aggregate_revision = p_revision and a.aggregate_kind = p_kind
      and a.producer = p_producer
    union all
    select coalesce((select 'seapost.cancelled@1' from seapost.cancelled_events as c where c.event_id = t.event_id),
        k.event_type), t.event_id
    from seapost.archived_event as t
    cross join lateral (select * from seapost.archived_kind as k where k.kind_id = t.kind_id limit 1) as k
    where t.aggregate_id = p_id and t.aggregate_revision = p_revision and k.aggregate_kind = p_kind
      and k.producer = p_producer
    union all
    select r.event_type, null from seapost.remote_revision as r
    where r.producer = p_producer and r.aggregate_kind = p_kind and r.aggregate_id = p_id and r.revision = p_revision
$$;
