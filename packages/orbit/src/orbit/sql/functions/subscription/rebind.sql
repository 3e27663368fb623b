-- Purpose: gives a subscription to another credential of its application (P6-07). Cursor, deliveries and proofs are
--   unchanged. A null p_credential_id is an operator.
-- Locks: none; the caller holds the subscription row
-- Errors: OB017 closed, OB020 already the owner, OB026 reason or unsuitable credential
create or replace function orbit.subscription_rebind(
    p_credential_id text, p_subscription orbit.event_subscriptions, p_new_credential_id text, p_reason text
)
returns text
language plpgsql
as $$
declare
    v_owner orbit.credentials;
    v_new orbit.event_subscriptions;
    v_rule text;
begin
    perform orbit.audit_check_reason(p_reason);
    if p_subscription.status = 'DISABLED' then
        raise exception using errcode = 'OB017',
            message = format('subscription %s is closed', p_subscription.subscription_id);
    end if;
    if p_subscription.owner_credential_id = p_new_credential_id then
        raise exception using errcode = 'OB020', message = 'the credential already owns the subscription';
    end if;
    select c.* into v_owner from orbit.credentials as c join orbit.credentials as o using (application_id)
    where c.credential_id = p_new_credential_id and o.credential_id = p_subscription.owner_credential_id;
    v_rule := case
        when not found then 'belong to the application of the current owner'
        when v_owner.revoked_at is not null or v_owner.expires_at <= clock_timestamp() then 'not be revoked or expired'
        when not orbit.access_queue_in_scope(v_owner, p_subscription.queue_id) then 'have the queue in its scope'
        when v_owner.own_results <> (p_subscription.only_application_id is not null)
            then 'have the same own_results setting as the current owner'
        when 'events:consume' <> all (v_owner.actions) then 'allow events:consume' end;
    if v_rule is not null then
        raise exception using errcode = 'OB026', message = 'new_credential_id: the credential must ' || v_rule;
    end if;
    update orbit.event_subscriptions as s
    set owner_credential_id = p_new_credential_id, revision = s.revision + 1, updated_at = clock_timestamp()
    where s.subscription_id = p_subscription.subscription_id
    returning s.* into v_new;
    perform orbit.audit_write(v_new.namespace_id, p_credential_id, 'event.subscription.rebound', 'event_subscription',
        v_new.subscription_id, json_build_object('revision', v_new.revision, 'reason', p_reason,
            'old_credential_id', p_subscription.owner_credential_id, 'new_credential_id', p_new_credential_id));
    return orbit.subscription_body(v_new);
end $$;
