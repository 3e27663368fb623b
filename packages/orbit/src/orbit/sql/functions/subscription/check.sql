-- Purpose: the last three checks of AUT-11 for a subscription that was just read: the credential owns it, its queue is
--   in scope, and it is not `DISABLED`. A missing and a foreign subscription raise the same error, to hide existence.
--   Owner and status can change, so a writer must check again once it holds the row lock.
-- Locks: none
-- Errors: OB016 missing or foreign, OB005 queue out of scope, OB017 disabled
create or replace function orbit.subscription_check(
    p_credential orbit.credentials, p_subscription orbit.event_subscriptions, p_subscription_id text
)
returns void
language plpgsql
stable
as $$
begin
    if p_subscription.owner_credential_id is distinct from p_credential.credential_id
        or p_subscription.namespace_id is distinct from p_credential.namespace_id then
        raise exception using errcode = 'OB016',
            message = format('subscription %s was not found', left(p_subscription_id, 64));
    end if;
    if not orbit.access_queue_in_scope(p_credential, p_subscription.queue_id) then
        raise exception using errcode = 'OB005',
            message = format('the queue of subscription %s is outside the credential''s scope',
                p_subscription.subscription_id);
    end if;
    if p_subscription.status = 'DISABLED' then
        raise exception using errcode = 'OB017',
            message = format('subscription %s is closed', p_subscription.subscription_id);
    end if;
end $$;
