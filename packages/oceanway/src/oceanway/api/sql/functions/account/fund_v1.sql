-- Purpose: posts a top-up or a promotional credit, once per reference, and re-arms the low-balance alert if the balance
--   reaches its threshold. A top-up under one of Stripe's IDs of a booked payment repeats that payment's.
-- Locks: the account, then its alert.
-- Errors: as billing.account_post; OW001 the reference was voided; OW003 new credit that has already expired.
create or replace function api.account_fund_v1(
    p_account text, p_reference text, p_kind text, p_amount numeric, p_occurred_at timestamptz, p_expires_at timestamptz
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_payment api.payment;
begin
    if p_kind not in ('top_up', 'credit') then
        raise exception using errcode = 'OW003', message = 'kind: must be top_up or credit';
    end if;
    perform from billing.account as a where a.billing_account_id = p_account for no key update;
    perform api.credit_end(p_account);  -- the new funds must not decide what open calls keep of ended credit
    v_payment := api.payment_named(p_account, case p_kind when 'top_up' then p_reference end);
    p_reference := coalesce(v_payment.top_up, p_reference);
    if p_amount in (v_payment.amount, v_payment.amount + v_payment.credit)
        and not exists (select from billing.deposit as d where d.deposit_ref = '|void|' || p_reference)
    then
        return;
    elsif not billing.account_post(p_reference, p_account, p_kind, p_amount, null, p_occurred_at, p_expires_at) then
        if exists (select from billing.deposit as d where d.deposit_ref = '|void|' || p_reference) or exists (
            select from api.credit as c
            where c.credit_ref = p_reference and c.ends_at < coalesce(p_expires_at, 'infinity'))
        then
            raise exception using errcode = 'OW001', message = 'reference: was voided; use a new reference';
        end if;
        return;
    end if;
    if p_kind = 'credit' then
        if p_expires_at <= now() then
            raise exception using errcode = 'OW003', message = 'expires_at: must be in the future';
        end if;
        insert into api.credit (credit_ref, account, amount, unspent, ends_at)
        values (p_reference, p_account, p_amount, p_amount, coalesce(p_expires_at, 'infinity'));
    end if;
    perform api.credit_apply(p_account);
    update api.balance_alert as l set is_armed = true
    where l.account = p_account and not l.is_armed
      and l.threshold <= (select b.balance from api.account_read_v2(p_account) as b);
end $$;
