-- Purpose: books a kept payment to the account that an operator names, with its refunds and disputes. Idempotent.
-- Locks: the payment, then the account.
-- Errors: OW001 it cannot be booked, or is booked otherwise; OW004 no such payment or account.
create or replace function api.payment_assign_v1(p_tenant text, p_payment text, p_account text, p_amount numeric)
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
    where p.payment_id = p_payment and api.payment_is_handled_by(p, p_tenant) for no key update;
    if not found then
        raise exception using errcode = 'OW004', message = 'payment: Stripe has reported none with this ID';
    elsif v_payment.amount is not null and (v_payment.account <> p_account or v_payment.amount <> p_amount) then
        raise exception using errcode = 'OW001', message = 'payment: is booked with another account or amount';
    end if;
    update api.payment as p set tenant = p_tenant, account = p_account where p.payment_id = p_payment;
    v_result := api.payment_book(p_payment, p_amount, true);
    if v_result = 'account_unknown' then
        raise exception using errcode = 'OW004', message = 'the account does not exist';
    elsif (select p.amount is null from api.payment as p where p.payment_id = p_payment) then
        raise exception using errcode = 'OW001', message = case v_result
            when 'currency_differs' then 'amount: is required, because the account and the payment differ in currency'
            when 'reference_used' then 'payment: its ID is the reference of an entry with another account or amount'
            else 'payment: Stripe has reported no paid checkout for it' end;
    end if;
end $$;
