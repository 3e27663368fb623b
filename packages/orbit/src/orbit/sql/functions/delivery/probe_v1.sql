-- Purpose: which of a server's waiting pulls should claim, as positions from 1 (WSS-08). A pull that has deferred its
--   first claim passes the pending_count that it knows, and should also claim if the answer would now differ or, with
--   p_follows_head, if the cursor would move.
-- Locks: none
-- Errors: none
create or replace function orbit.delivery_probe_v1(
    p_subscription_ids text[], p_lease_floors timestamptz[], p_ready_floors bigint[], p_pending_counts integer[],
    p_follows_head boolean[]
)
returns setof bigint
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set plan_cache_mode = force_generic_plan
set jit = off
as $$
begin
    return query
        with pulls as materialized (
            select g.*, s.*
            from unnest(p_subscription_ids, p_lease_floors, p_ready_floors, p_pending_counts, p_follows_head)
                with ordinality as g (id, lease_floor, ready_floor, known_count, follows_head, i)
            left join lateral (  -- LIMIT forces one probe per subscription
                select s.status, s.pending_count, s.cursor_sequence, s.namespace_id from orbit.event_subscriptions as s
                where s.subscription_id = g.id limit 1) as s on true),
        streams as materialized (  -- one head for each namespace, not for each pull
            select n.namespace_id, v.last_sequence, v.retained_from_sequence
            from (select distinct s.namespace_id from pulls as s) as n,
                lateral (select * from orbit.event_streams as v where v.namespace_id = n.namespace_id limit 1) as v)
        select s.i from pulls as s left join streams as v on v.namespace_id = s.namespace_id
        where case
            when s.known_count is not null and (
                s.status = 'ACTIVE' and s.pending_count = s.known_count and s.cursor_sequence >=
                    case when s.follows_head then v.last_sequence else v.retained_from_sequence - 1 end) is not true
                then true
            when s.pending_count = 0 and s.cursor_sequence >= v.last_sequence then false  -- it has caught up
            else orbit.delivery_waiting_v1(s.id, s.lease_floor, s.ready_floor) end
        order by s.i;
end $$;
