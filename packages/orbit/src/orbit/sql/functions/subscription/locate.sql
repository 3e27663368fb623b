-- Purpose: the position of a subscription's current row version, for an update by the holder of its lock. Every claim
--   and ACK writes a version, an old snapshot keeps them all, and a lookup by key would visit each. A backward scan
--   starts at the newest and stops there. The planner would drop the order if the condition were an equality.
-- Locks: none; the caller holds the subscription row, so the position stays valid
-- Errors: none
create or replace function orbit.subscription_locate(p_subscription_id text)
returns tid
language plpgsql
set enable_sort = off
as $$
begin
    return (
        select s.ctid from orbit.event_subscriptions as s
        where s.subscription_id between p_subscription_id and p_subscription_id
        order by s.subscription_id desc limit 1);
end $$;
