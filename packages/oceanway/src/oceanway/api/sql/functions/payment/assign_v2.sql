-- Purpose: books a kept payment to the account that an operator names, with its refunds and disputes. With p_top_up it
--   credits nothing, and attaches them to that top-up. If the checkout is missing, that is by default the account's
--   only subscription payment. With p_is_separate, the unchecked entries by hand are not Stripe's refunds. Idempotent.
-- Locks: the payment, the one that it is attached to, then the account.
-- Errors: OW001 it cannot be booked, or is booked otherwise; OW004 no such payment, account or top-up.
create or replace function api.payment_assign_v2(
    p_tenant text, p_payment text, p_account text, p_amount numeric, p_top_up text, p_is_separate boolean
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_payment api.payment;
    v_result text;
begin
    select * into v_payment from api.payment as p
    where p.payment_id = p_payment  -- a refund names no tenant
      and (api.payment_is_handled_by(p, p_tenant) or p.cause = 'checkout_missing' and p.account is null
           and p.tenant = 'default')
    for no key update;
    p_top_up := coalesce((api.payment_named(p_account, p_top_up)).top_up, p_top_up);
    if not found then
        raise exception using errcode = 'OW004', message = 'payment: Stripe has reported none with this ID';
    elsif v_payment.top_up is not null then
        if v_payment.account <> p_account or v_payment.amount + v_payment.credit <> p_amount
            or v_payment.top_up <> p_top_up
        then
            raise exception using errcode = 'OW001', message = 'payment: is booked with another account or amount';
        end if;
    elsif p_top_up is not null or v_payment.cause = 'checkout_missing' then
        select coalesce(p_top_up, min(p.top_up)) into p_top_up from api.payment as p
        where p.account = p_account and p.amount > 0 and (api.payment_paid(p.payment_id)).obstacle
            in ('subscription', 'invoice')
        having p_top_up is not null or count(*) = 1;
        if p_amount is not null then
            raise exception using errcode = 'OW001', message = 'amount: must not be given when attaching to a top-up';
        elsif p_top_up is null then
            raise exception using errcode = 'OW001',
                message = 'top_up: is required, because Stripe has reported no paid checkout for the payment';
        elsif api.account_top_up_left(p_account, p_top_up) is null then
            raise exception using errcode = 'OW004', message = 'top_up: the account has no top-up with this reference';
        end if;
        v_payment.part_of := (
            select p.payment_id from api.payment as p
            where p.account = p_account and p.top_up = p_top_up and p.amount is not null limit 1);
        update api.payment as p
        set tenant = p_tenant, account = p_account, top_up = p_top_up, part_of = v_payment.part_of, cause = null,
            reported_at = clock_timestamp(), amount = (
                select d.amount from billing.deposit as d where d.deposit_ref = p_top_up and v_payment.part_of is null)
        where p.payment_id = p_payment;
    else
        update api.payment as p set tenant = p_tenant, account = p_account where p.payment_id = p_payment;
    end if;
    if p_is_separate then
        update api.payment as p set (checked_at, dismissed_at, separate) = (
            select t, t, p.separate + multirange(tstzrange(least(p.checked_at, t), t, '(]'))
            from clock_timestamp() as t)
        where p.payment_id = coalesce(v_payment.part_of, p_payment);
    end if;
    v_result := api.payment_book(p_payment, p_amount, true);
    if v_result = 'account_unknown' then
        raise exception using errcode = 'OW004', message = 'the account does not exist';
    elsif (select p.top_up is null from api.payment as p where p.payment_id = p_payment) then
        raise exception using errcode = 'OW001', message = case v_result
            when 'currency_differs' then 'amount: is required, because the account and the payment differ in currency'
            when 'reference_used' then 'payment: its ID is the reference of an entry with another account or amount'
            else 'payment: Stripe has reported no paid checkout for it' end;
    end if;
end $$;
