-- Purpose: closes a subscription at the request of its owner (P6-09).
-- Locks: idempotency identity, subscription row (LCK-04)
-- Errors: OB001..OB005, OB014..OB017, OB020, OB026
create or replace function orbit.subscription_close_v1(
    p_token_sha256 bytea, p_subscription_id text, p_expected_revision bigint, p_reason text, p_idempotency_key text,
    p_request_sha256 text, p_discard boolean
)
returns table (response_status integer, response_json text, replayed boolean, wake_subscription_id text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_credential orbit.credentials := orbit.access_check(p_token_sha256, 'events:manage');
    v_subscription orbit.event_subscriptions;
    v_stored record := orbit.idempotency_begin(
        v_credential, 'event_subscription.close', p_subscription_id, p_idempotency_key, p_request_sha256);
begin
    if v_stored.response_status is not null then
        return query select v_stored.response_status, v_stored.response_json, true, null::text;
        return;
    end if;
    v_subscription := orbit.subscription_lock(p_subscription_id);
    perform orbit.subscription_check(v_credential, v_subscription, p_subscription_id);
    perform orbit.subscription_check_revision(v_subscription, p_expected_revision);
    response_json := orbit.subscription_close(v_credential.credential_id, v_subscription, p_reason, p_discard);
    perform orbit.idempotency_end(v_stored.identity, 200, response_json);
    return query select 200, response_json, false, p_subscription_id;
end $$;
