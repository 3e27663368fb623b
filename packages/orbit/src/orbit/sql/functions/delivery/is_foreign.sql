-- Purpose: whether a delivered result no longer matches its subscription, which was limited since (AUT-17).
-- Locks: none
-- Errors: none
create or replace function orbit.delivery_is_foreign(p_subscription_id text, p_event_id text)
returns boolean
language sql
stable
as $$
    select exists (
        select from orbit.event_subscriptions as s, orbit.result_events as e
        where s.subscription_id = p_subscription_id and e.event_id = p_event_id
          and not orbit.subscription_matches(s.types, s.only_application_id, e))
$$;
