-- Purpose: the shared implementation of pause and resume (TX-13). Changes only status and revision; no lease is
--   recycled or revoked (PAU-02, PAU-05, PAU-06). A replay is answered after the checks of AUT-11 and before state and
--   revision are checked (IDM-09).
-- Locks: idempotency identity, subscription row (LCK-04)
-- Errors: OB001..OB004, OB016, OB005, OB017, OB026 reason, OB015, OB020 already in that status, OB014 revision
create or replace function orbit.subscription_move(
    p_token_sha256 bytea, p_subscription_id text, p_expected_revision bigint, p_reason text, p_idempotency_key text,
    p_request_sha256 text, p_verb text, p_participle text, p_status text
)
returns table (response_status integer, response_json text, replayed boolean, wake_subscription_id text)
language plpgsql
as $$
declare
    v_credential orbit.credentials := orbit.access_check(p_token_sha256, 'events:manage');
    v_subscription orbit.event_subscriptions := orbit.subscription_read(v_credential, p_subscription_id);
    v_stored record;
    v_body text;
begin
    if p_expected_revision is null or char_length(p_reason) > 1000 then
        raise exception using errcode = 'OB026',
            message = 'expected_revision is required, and reason must be at most 1000 characters';
    end if;
    v_stored := orbit.idempotency_begin(
        v_credential, 'event_subscription.' || p_verb, p_subscription_id, p_idempotency_key, p_request_sha256);
    if v_stored.response_status is not null then
        return query select v_stored.response_status, v_stored.response_json, true, null::text;
        return;
    end if;
    select * into v_subscription from orbit.event_subscriptions as s
    where s.subscription_id = p_subscription_id for update;
    perform orbit.subscription_check(v_credential, v_subscription, p_subscription_id);
    if v_subscription.status = p_status then
        raise exception using errcode = 'OB020',
            message = format('subscription %s is already %s', p_subscription_id, p_status);
    end if;
    perform orbit.subscription_check_revision(v_subscription, p_expected_revision);
    update orbit.event_subscriptions as s
    set status = p_status, revision = s.revision + 1, updated_at = clock_timestamp()
    where s.subscription_id = p_subscription_id
    returning s.* into v_subscription;
    perform orbit.audit_write(v_subscription.namespace_id, v_credential.credential_id,
        'event.subscription.' || p_participle, 'event_subscription', p_subscription_id,
        (select row_to_json(d) from (select v_subscription.revision, p_reason) as d (revision, reason)));
    v_body := orbit.subscription_body(v_subscription);
    perform orbit.idempotency_end(v_stored.identity, 200, v_body);
    return query select 200, v_body, false, p_subscription_id;
end $$;
