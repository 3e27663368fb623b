-- Purpose: posts a chargeback, once per reference, whatever the account still holds (REF-67).
-- Locks: the account; as payment_review.
-- Errors: as billing.account_post; OW001 it was reversed, or the top-up's chargebacks would exceed it;
--   OW004 no such top-up.
create or replace function api.account_chargeback_v1(
    p_account text, p_reference text, p_amount numeric, p_top_up text, p_occurred_at timestamptz
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_left numeric;
begin
    perform from billing.account as a where a.billing_account_id = p_account for no key update;
    p_top_up := coalesce((api.payment_named(p_account, p_top_up)).top_up, p_top_up);
    if not found then
        raise exception using errcode = 'OW004', message = 'the account does not exist';
    elsif exists (select from billing.deposit as d where d.deposit_ref = '|chargeback_reversed|' || p_reference) then
        raise exception using errcode = 'OW001', message = 'reference: was reversed; use a new reference';
    elsif p_top_up is not null
        and not exists (select from billing.deposit as d where d.deposit_ref = '|chargeback|' || p_reference)
    then
        select t.amount + (
            select coalesce(sum(d.amount), 0) from billing.deposit as d
            where d.billing_account_id = p_account and d.origin_ref = p_top_up
              and starts_with(d.deposit_ref, '|chargeback'))
        into v_left from billing.deposit as t
        where t.deposit_ref = p_top_up and t.billing_account_id = p_account and t.kind = 'top_up';
        if not found then
            raise exception using errcode = 'OW004', message = 'top_up: the account has no top-up with this reference';
        elsif p_amount > v_left then
            raise exception using errcode = 'OW001',
                message = format('amount: only %s of the top-up is not charged back yet', trim_scale(v_left));
        end if;
    end if;
    perform api.account_take_back(p_account, 'chargeback', p_reference, p_amount, p_top_up, p_occurred_at);
    perform api.payment_review(p_account);
end $$;
