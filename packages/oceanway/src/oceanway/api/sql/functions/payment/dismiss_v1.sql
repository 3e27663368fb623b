-- Purpose: takes a payment off the list of unbooked ones until its next event. If it was paid, an operator may have
--   credited it in another way, so no later event books it. Entries by hand that Stripe's refunds have used up count
--   toward them from then on, and are not checked again.
-- Locks: the payment, then the account.
-- Errors: OW001 it is booked; OW004 no such payment.
create or replace function api.payment_dismiss_v1(p_tenant text, p_payment text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_payment api.payment;
begin
    select * into v_payment from api.payment as p
    where p.payment_id = p_payment and api.payment_is_handled_by(p, p_tenant) for no key update;
    if not found then
        raise exception using errcode = 'OW004', message = 'payment: Stripe has reported none with this ID';
    elsif v_payment.amount is not null and v_payment.cause is null and v_payment.dismissed_at is null then
        raise exception using errcode = 'OW001', message = 'payment: is booked already';
    end if;
    if v_payment.amount is not null then
        perform api.payment_book(p_payment, null, false);
        update api.payment as p set checked_at = clock_timestamp(), by_hand = p.refunded + p.disputed - h.posted
        from api.payment_by_hand(v_payment) as h
        where p.payment_id = p_payment and p.by_hand + h.amount <= p.refunded + p.disputed - h.posted;
    end if;
    update api.payment as p
    set dismissed_at = clock_timestamp(), is_manual = p.is_manual or (p.cause = 'unreadable') is true or exists (
        select from api.payment_event as e where e.payment_id = p_payment and e.kind = 'paid')
    where p.payment_id = p_payment;
end $$;
