-- Purpose: locks a subscription and returns it.
-- Locks: subscription row
-- Errors: OB016
create or replace function orbit.subscription_lock(p_subscription_id text)
returns orbit.event_subscriptions
language plpgsql
as $$
declare
    v_subscription orbit.event_subscriptions;
begin
    select * into v_subscription from orbit.event_subscriptions as s
    where s.subscription_id = p_subscription_id for update;
    if not found then
        raise exception using errcode = 'OB016',
            message = format('subscription %s was not found', left(p_subscription_id, 64));
    end if;
    return v_subscription;
end $$;
