-- Purpose: retries one exhausted delivery of any subscription, or all of them (null), and returns their bodies in
--   sequence order (OPS-08). The window holds at most 1000.
-- Locks: subscription row, deliveries
-- Errors: OB016, OB017, OB023, OB024, OB025, OB026
create or replace function orbit.admin_retry_deliveries_v1(
    p_subscription_id text, p_delivery_id text, p_reason text, p_additional_attempts integer
)
returns setof text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
declare
    v_subscription orbit.event_subscriptions;
    v_delivery_id text;
begin
    perform orbit.audit_check_reason(p_reason);
    if coalesce(p_additional_attempts, 0) not between 1 and 100 then
        raise exception using errcode = 'OB026', message = 'additional_attempts must be 1 to 100';
    end if;
    v_subscription := orbit.subscription_lock(p_subscription_id);
    if v_subscription.status = 'DISABLED' then
        raise exception using errcode = 'OB017', message = format('subscription %s is disabled', p_subscription_id);
    end if;
    foreach v_delivery_id in array case when p_delivery_id is not null then array[p_delivery_id] else array(
        select d.delivery_id::text from orbit.event_deliveries as d
        where d.subscription_id = p_subscription_id and d.state = 'EXPIRED' order by d.event_sequence) end
    loop
        return next orbit.delivery_retry(null, p_subscription_id, v_delivery_id, null, p_reason, p_additional_attempts);
    end loop;
end $$;
