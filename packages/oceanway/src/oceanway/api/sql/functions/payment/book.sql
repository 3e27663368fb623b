-- Purpose: brings an account in line with all events of a payment, or records why it cannot (REF-68). Idempotent.
-- Locks: the payment that this one is attached to, then the account; the caller holds the payment.
-- Errors: none.
-- Returns: `booked`, `failed`, `ignored` for another product, or the cause.
create or replace function api.payment_book(p_payment text, p_amount numeric, p_by_operator boolean)
returns text
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_payment api.payment;
    v_paid constant api.payment_event := api.payment_paid(p_payment);
    v_cause text;
begin
    select * into strict v_payment from api.payment as p where p.payment_id = p_payment;
    if v_payment.part_of is not null then
        update api.payment as p set reported_at = greatest(p.reported_at, v_payment.reported_at)
        where p.payment_id = v_payment.part_of;
        return api.payment_book(v_payment.part_of, null, false);
    elsif v_payment.amount is null or v_payment.awaits_checkout and v_paid.price is not null then
        v_cause := api.payment_fund(v_payment, p_amount, p_by_operator);
        select * into strict v_payment from api.payment as p where p.payment_id = p_payment;
    end if;
    if v_payment.amount is not null then
        v_cause := api.payment_follow(v_payment);
    end if;
    if coalesce(v_cause, 'unpaid') in ('unpaid', 'refunds_differ', 'posted_by_hand') and exists (
        select from api.payment_events(p_payment) as e
        where e.received_at > coalesce(v_payment.dismissed_at, '-infinity')
          and (e.kind = 'unreadable' or e.currency <> coalesce(v_paid.currency, (
              select a.currency from billing.account as a
              where a.billing_account_id = v_payment.account and v_payment.amount is not null))))
    then
        v_cause := 'unreadable';
    end if;
    update api.payment as p set cause = nullif(v_cause, 'ignored') where p.payment_id = p_payment;
    return coalesce(v_cause, case when v_payment.amount is null then 'failed' else 'booked' end);
end $$;
