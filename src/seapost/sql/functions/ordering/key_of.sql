-- Purpose: the ordering key and revision of an event, live or purged. It has no settings, so that the planner inlines
-- it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.ordering_key_of(p_event_id uuid)
returns table (order_key text, revision bigint)
language sql
stable
as $$
    select pg_catalog.concat(e.aggregate_kind, '/', e.aggregate_id), e.aggregate_revision
    from seapost.event as e where e.event_id = p_event_id
    union all
    select pg_catalog.concat(
            (select k.aggregate_kind from seapost.archived_kind as k where k.kind_id = a.kind_id), '/', a.aggregate_id),
        a.aggregate_revision
    from seapost.archived_event as a where a.event_id = p_event_id
    limit 1
$$;
