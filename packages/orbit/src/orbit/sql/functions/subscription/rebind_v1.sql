-- Purpose: changes the owner of a subscription (P6-07). The caller need not own it, but must belong to the owner's
--   application and have the queue in scope.
-- Locks: idempotency identity, subscription row (LCK-04)
-- Errors: OB001..OB004, OB014..OB017, OB020, OB026
create or replace function orbit.subscription_rebind_v1(
    p_token_sha256 bytea, p_subscription_id text, p_expected_revision bigint, p_reason text, p_idempotency_key text,
    p_request_sha256 text, p_new_credential_id text
)
returns table (response_status integer, response_json text, replayed boolean, wake_subscription_id text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_credential orbit.credentials := orbit.access_check(p_token_sha256, 'events:rebind');
    v_subscription orbit.event_subscriptions;
    v_stored record := orbit.idempotency_begin(
        v_credential, 'event_subscription.rebind', p_subscription_id, p_idempotency_key, p_request_sha256);
begin
    if v_stored.response_status is not null then
        return query select v_stored.response_status, v_stored.response_json, true, null::text;
        return;
    end if;
    v_subscription := orbit.subscription_lock(p_subscription_id);
    if not orbit.access_queue_in_scope(v_credential, v_subscription.queue_id) or not exists (
            select from orbit.credentials as o
            where o.credential_id = v_subscription.owner_credential_id
              and o.application_id = v_credential.application_id) then
        raise exception using errcode = 'OB016', message = format('subscription %s was not found', p_subscription_id);
    end if;
    perform orbit.subscription_check_revision(v_subscription, p_expected_revision);
    response_json := orbit.subscription_rebind(
        v_credential.credential_id, v_subscription, p_new_credential_id, p_reason);
    perform orbit.idempotency_end(v_stored.identity, 200, response_json);
    return query select 200, response_json, false, p_subscription_id;
end $$;
