-- Purpose: refuses a change based on a stale revision. Null skips the check.
-- Locks: none
-- Errors: OB014
create or replace function orbit.subscription_check_revision(
    p_subscription orbit.event_subscriptions, p_expected_revision bigint
)
returns void
language plpgsql
immutable
as $$
begin
    if p_subscription.revision <> p_expected_revision then
        raise exception using errcode = 'OB014',
            message = format('subscription %s has revision %s',
                p_subscription.subscription_id, p_subscription.revision),
            detail = format('{"current_revision":%s}', p_subscription.revision);
    end if;
end $$;
