-- Purpose: brings an account in line with all events of a payment, or records why it cannot (REF-68). The top-up is the
--   price of the checkout's items, or p_amount. Refunds and disputes take back their share of it. Idempotent.
-- Locks: the account; the caller holds the payment.
-- Errors: none.
-- Returns: `booked`, `failed`, or the cause.
create or replace function api.payment_book(p_payment text, p_amount numeric, p_by_operator boolean)
returns text
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_payment api.payment;
    v_paid api.payment_event;
    v_top_up text;
    v_currency text;
    v_entry billing.deposit;
    v_kinds text[];
    v_taken record;
    v_cause text;
begin
    select * into strict v_payment from api.payment as p where p.payment_id = p_payment;
    select * into v_paid from api.payment_event as e where e.payment_id = p_payment and e.kind = 'paid'
    order by e.created_at, e.event_id limit 1;
    v_kinds := array(select e.kind from api.payment_event as e where e.payment_id = p_payment);
    v_top_up := case v_payment.tenant when 'default' then '' else format('ow.api/%s|', v_payment.tenant) end
        || p_payment;
    select a.currency into v_currency from billing.account as a
    where a.billing_account_id = v_payment.account and v_paid.kind is not null for no key update;
    if v_payment.amount is null then
        select * into v_entry from billing.deposit as d where d.deposit_ref = v_top_up;
        v_cause := case
            when v_paid.kind is null and v_kinds && '{refund,refund_total,dispute}' then 'checkout_missing'
            when v_paid.kind is null then case when 'failed' <> all (v_kinds) then 'unpaid' end
            when v_payment.is_manual and not p_by_operator then 'dismissed'
            when v_paid.obstacle is not null and not p_by_operator then v_paid.obstacle
            when v_currency is null then 'account_unknown'
            when p_amount is null and v_currency <> v_paid.currency then 'currency_differs'
            when v_entry.kind is not null and (v_entry.billing_account_id, v_entry.kind, v_entry.amount)
                <> (v_payment.account, 'top_up', coalesce(p_amount, v_paid.price)) then 'reference_used' end;
        if v_cause is null and v_paid.kind is not null then
            v_payment.amount := coalesce(p_amount, v_paid.price);
            if v_entry.kind is null then  -- otherwise an operator has credited it under the same reference
                perform api.account_fund_v1(
                    v_payment.account, v_top_up, 'top_up', v_payment.amount, least(v_paid.created_at, now()), null);
            end if;
        end if;
    end if;
    if v_payment.amount is not null and v_paid.amount > 0 then
        select round(v_payment.amount * least(t.refunded, v_paid.amount) / v_paid.amount, s.places) as refunded,
            round(v_payment.amount * least(t.disputed, v_paid.amount) / v_paid.amount, s.places) as disputed,
            t.refunded as reported
        into v_taken from api.payment_taken(p_payment, v_paid.currency) as t
        cross join greatest(scale(v_payment.amount), 2) as s (places);
        perform api.payment_follow(v_payment, v_top_up, false, v_payment.refunded, v_taken.refunded);
        perform api.payment_follow(v_payment, v_top_up, true, v_payment.disputed, v_taken.disputed);
        v_payment.refunded := v_taken.refunded;
        v_payment.disputed := v_taken.disputed;
        v_cause := api.payment_doubt(v_payment, v_top_up, v_taken.reported);
    end if;
    if coalesce(v_cause, 'unpaid') in ('unpaid', 'refunds_differ') and exists (
        select from api.payment_event as e
        where e.payment_id = p_payment and e.received_at > coalesce(v_payment.dismissed_at, '-infinity')
          and (e.kind = 'unreadable' or e.currency <> v_paid.currency))
    then
        v_cause := 'unreadable';
    end if;
    update api.payment as p
    set amount = v_payment.amount, refunded = v_payment.refunded, disputed = v_payment.disputed, cause = v_cause
    where p.payment_id = p_payment;
    return coalesce(v_cause, case when v_payment.amount is null then 'failed' else 'booked' end);
end $$;
