-- Purpose: moves each cursor of a namespace up to its next result, or to the head (MAT-12, MAT-13); p_until as in
--   subscription_next_v1. Head, boundary and rows come from one snapshot, so no cursor passes a deleted result.
-- Locks: the subscriptions that move, after the scan; one that is locked is left for the next call
-- Errors: none
create or replace function orbit.subscription_skip(p_namespace_id text, p_until bigint)
returns void
language sql
as $$
    with reach as materialized (
        select s.subscription_id, coalesce(n.sequence - 1, t.last_sequence) as sequence
        from orbit.event_subscriptions as s join orbit.event_streams as t using (namespace_id),
            orbit.subscription_next_v1(s, p_until) as n
        where s.namespace_id = p_namespace_id and s.status <> 'DISABLED'
          and s.cursor_sequence + 1 >= t.retained_from_sequence
        order by 2),  -- the sort finishes all scans before the first lock
    moving as materialized (
        select r.* from orbit.event_subscriptions as s join reach as r using (subscription_id)
        where s.cursor_sequence < r.sequence and s.status <> 'DISABLED' for update of s skip locked)
    update orbit.event_subscriptions as s set cursor_sequence = m.sequence
    from moving as m where s.subscription_id = m.subscription_id
$$;
