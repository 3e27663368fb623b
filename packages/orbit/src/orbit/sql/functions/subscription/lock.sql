-- Purpose: locks a subscription and returns it. For the range and the order, see orbit.subscription_locate.
-- Locks: subscription row
-- Errors: OB016
create or replace function orbit.subscription_lock(p_subscription_id text)
returns orbit.event_subscriptions
language plpgsql
set enable_seqscan = off
set enable_sort = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_subscription orbit.event_subscriptions;
begin
    select * into v_subscription from orbit.event_subscriptions as s
    where s.subscription_id between p_subscription_id and p_subscription_id
    order by s.subscription_id desc limit 1 for update;
    if not found then
        raise exception using errcode = 'OB016',
            message = format('subscription %s was not found', left(p_subscription_id, 64));
    end if;
    return v_subscription;
end $$;
