-- Purpose: a page of open subscriptions by namespace and name, or the subscription p_id, as JSON: the row of
--   orbit.subscription_status, its owner's name, and the reason given for a pause (OPS-06).
-- Locks: none
-- Errors: none
create or replace function orbit.status_subscriptions_v1(
    p_id text, p_after_namespace text, p_after_name text, p_limit integer
)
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
        select s.*, c.name as owner,
            case when s.status = 'PAUSED' then (
                select l.detail_json::json ->> 'reason' from orbit.audit_log as l
                where l.namespace_id = s.namespace_id and l.resource_type = 'event_subscription'
                  and l.resource_id = s.subscription_id and l.action = 'event.subscription.paused'
                order by l.created_at desc limit 1) end as pause_reason
        from (select x.subscription_id
              from orbit.event_subscriptions as x join orbit.namespaces as n using (namespace_id)
              where x.closed_at is null and (p_id is null or x.subscription_id = p_id)
                and (n.name, x.name) > (p_after_namespace, p_after_name)
              order by n.name, x.name limit p_limit) as p
        -- LIMIT keeps the planner from evaluating the view for subscriptions outside the page.
        cross join lateral (
            select * from orbit.subscription_status as v where v.subscription_id = p.subscription_id limit 1) as s
        left join orbit.credentials as c on c.credential_id = s.owner_credential_id
        order by s.namespace, s.name) as b;
end $$;
