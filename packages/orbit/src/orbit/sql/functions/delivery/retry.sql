-- Purpose: retries an `EXPIRED` delivery, for a credential or an operator (null), and returns its body (RTY-07). A null
--   revision skips that check. The caller has checked the arguments and holds the subscription row.
-- Locks: delivery
-- Errors: OB023, OB024 not expired, OB014, OB025 budget
create or replace function orbit.delivery_retry(
    p_credential_id text, p_subscription_id text, p_delivery_id text, p_expected_revision bigint, p_reason text,
    p_additional_attempts integer
)
returns text
language plpgsql
as $$
declare
    v_delivery orbit.event_deliveries;
    v_now timestamptz;
begin
    v_now := clock_timestamp();
    v_delivery := orbit.delivery_read(p_subscription_id, p_delivery_id);
    if v_delivery.state <> 'EXPIRED' then
        raise exception using errcode = 'OB024', message = format('delivery %s is %s', p_delivery_id, v_delivery.state);
    end if;
    if v_delivery.revision <> p_expected_revision then
        raise exception using errcode = 'OB014',
            message = format('delivery %s has revision %s', p_delivery_id, v_delivery.revision),
            detail = format('{"current_revision":%s}', v_delivery.revision);
    end if;
    if v_delivery.attempt_budget + p_additional_attempts > 1000000 then
        raise exception using errcode = 'OB025',
            message = format('the budget of delivery %s would exceed 1000000 attempts', p_delivery_id);
    end if;
    update orbit.event_deliveries as d
    set state = 'PENDING', attempt_budget = d.attempt_budget + p_additional_attempts, available_at = v_now,
        revision = d.revision + 1, updated_at = v_now
    where d.delivery_id = p_delivery_id
    returning d.* into v_delivery;
    perform orbit.audit_write(v_delivery.namespace_id, p_credential_id, 'event.delivery.retried',
        'event_delivery', p_delivery_id, (
            select row_to_json(a) from (
                select v_delivery.subscription_id, v_delivery.event_id, p_additional_attempts as additional_attempts,
                    v_delivery.attempt_budget, v_delivery.attempts, v_delivery.lease_epoch, p_reason as reason) as a));
    return orbit.delivery_body(v_delivery);
end $$;
