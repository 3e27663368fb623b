-- Purpose: increases the attempt budget of an `EXPIRED` delivery and makes it `PENDING` immediately (TX-14, section
--   10). Attempts, epoch, proof and ID are unchanged, so a late ACK is accepted until the next claim (RTY-04, RTY-05,
--   RTY-09). Allowed while the subscription is paused (RTY-12). Checks for a replay first (IDM-09), then state,
--   revision and budget (RTY-11).
-- Locks: idempotency identity, subscription row, delivery (LCK-04)
-- Errors: OB001..OB004, OB016, OB005, OB017, OB026 an argument, OB015, OB023, OB024 not expired, OB014, OB025 budget
create or replace function orbit.delivery_retry_v1(
    p_token_sha256 bytea, p_subscription_id text, p_delivery_id text, p_expected_revision bigint, p_reason text,
    p_additional_attempts integer, p_idempotency_key text, p_request_sha256 text
)
returns table (response_status integer, response_json text, replayed boolean, wake_subscription_id text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
declare
    v_credential orbit.credentials := orbit.access_check(p_token_sha256, 'events:manage');
    v_subscription orbit.event_subscriptions := orbit.subscription_read(v_credential, p_subscription_id);
    v_reason constant text := regexp_replace(p_reason, '^\s+|\s+$', '', 'g');
    v_stored record;
    v_body text;
begin
    if p_expected_revision is null or coalesce(char_length(v_reason), 0) not between 1 and 1000
        or coalesce(p_additional_attempts, 0) not between 1 and 100 then
        raise exception using errcode = 'OB026', message = case
            when p_expected_revision is null then 'expected_revision is required'
            when coalesce(p_additional_attempts, 0) not between 1 and 100 then 'additional_attempts must be 1 to 100'
            else 'reason must be 1 to 1000 characters' end;
    end if;
    v_stored := orbit.idempotency_begin(v_credential, 'event_delivery.retry', p_subscription_id || '/' || p_delivery_id,
        p_idempotency_key, p_request_sha256);
    if v_stored.response_status is not null then
        return query select v_stored.response_status, v_stored.response_json, true, null::text;
        return;
    end if;
    perform 1 from orbit.event_subscriptions as s where s.subscription_id = p_subscription_id for update;
    perform orbit.subscription_read(v_credential, p_subscription_id);  -- it may have been closed or rebound meanwhile
    v_body := orbit.delivery_retry(v_credential.credential_id, p_subscription_id, p_delivery_id, p_expected_revision,
        p_reason, p_additional_attempts);
    perform orbit.idempotency_end(v_stored.identity, 200, v_body);
    return query select 200, v_body, false, p_subscription_id;
end $$;
