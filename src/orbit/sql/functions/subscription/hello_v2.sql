-- Purpose: as subscription_hello_v1, with the application to which the subscription is limited, or null (WSS-17).
-- Locks: none
-- Errors: OB001..OB004, OB016, OB005, OB017
create or replace function orbit.subscription_hello_v2(p_token_sha256 bytea, p_subscription_id text)
returns table (
    subscription_id text, namespace_id text, status text, revision bigint, queue_id text, types text[],
    max_pending integer, server_time timestamptz, only_application_id text
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select h.*, (
        select s.only_application_id from orbit.event_subscriptions as s where s.subscription_id = p_subscription_id)
    from orbit.subscription_hello_v1(p_token_sha256, p_subscription_id) as h
$$;
