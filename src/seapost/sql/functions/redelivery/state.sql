-- Purpose: the latest generation of a delivery. `state` is queued, acknowledged, quarantined or retired, or null if the
-- live tables have no delivery of this event to the destination. `is_owed` means that the delivery created by the
-- append has no acknowledgement.
-- Locks: none.
-- Errors: none.
create or replace function seapost.redelivery_state(p_event_ids uuid[], p_destinations text[])
returns table (
    event_id uuid, destination text, generation int, member_id int, state text, reason text, settled_at timestamptz,
    is_owed boolean
)
language sql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
    select u.event_id, u.destination, coalesce(g.generation, 1), coalesce(g.member_id, d.member_id),
        case when g.generation is not null then coalesce(g.outcome, 'queued')
             when a.acknowledged_at is not null then 'acknowledged'
             when q.reason is not null then 'quarantined' when d.member_id is not null then 'queued' end,
        q.reason, coalesce(g.finished_at, a.acknowledged_at, q.quarantined_at),
        d.member_id is not null and a.acknowledged_at is null
    from unnest(p_event_ids, p_destinations) as u (event_id, destination)
    left join lateral (  -- each LIMIT keeps one index probe per event
        select g.* from seapost.delivery_generation as g
        where g.event_id = u.event_id and g.destination = u.destination order by g.generation desc limit 1) as g on true
    left join lateral (
        select d.member_id from seapost.delivery as d
        where d.event_id = u.event_id and d.destination = u.destination limit 1) as d on true
    left join lateral (
        select a.acknowledged_at from seapost.delivery_acknowledgement as a
        where a.event_id = u.event_id and a.destination = u.destination limit 1) as a on true
    left join lateral (
        select q.reason, q.quarantined_at from seapost.delivery_quarantine as q
        where q.event_id = u.event_id and q.destination = u.destination and q.generation = coalesce(g.generation, 1)
        limit 1) as q on true
$$;
