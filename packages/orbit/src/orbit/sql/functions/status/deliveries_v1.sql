-- Purpose: a page of the unacknowledged deliveries of a subscription by sequence, as JSON. Each state has a partial
--   index, and the window holds at most 1000 deliveries.
-- Locks: none
-- Errors: none
create or replace function orbit.status_deliveries_v1(p_subscription_id text, p_after bigint, p_limit integer)
returns setof text
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
begin
    return query select row_to_json(b)::text from (
        with pending as materialized (
            select * from orbit.event_deliveries as d
            where d.subscription_id = p_subscription_id and d.state = 'PENDING'
            union all
            select * from orbit.event_deliveries as d where d.subscription_id = p_subscription_id and d.state = 'LEASED'
            union all
            select * from orbit.event_deliveries as d
            where d.subscription_id = p_subscription_id and d.state = 'EXPIRED')
        select p.delivery_id, p.event_sequence, p.state, p.attempts, p.attempt_budget, p.updated_at,
            (select e.task_id from orbit.result_events as e where e.event_id = p.event_id) as task_id
        from pending as p where p.event_sequence > p_after order by p.event_sequence limit p_limit) as b;
end $$;
