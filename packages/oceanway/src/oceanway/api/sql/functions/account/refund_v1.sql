-- Purpose: takes cash out of an account, once per reference. With p_top_up it is part of that top-up.
-- Locks: the account; as payment_review.
-- Errors: as billing.account_post; OW001 more than is left of the top-up; OW004 no such top-up; OW008 more than
--   the refundable cash.
create or replace function api.account_refund_v1(
    p_account text, p_reference text, p_kind text, p_amount numeric, p_top_up text, p_occurred_at timestamptz
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_before record;
    v_left numeric;
begin
    if p_kind not in ('refund', 'void') then
        raise exception using errcode = 'OW003', message = 'kind: must be refund or void';
    end if;
    perform from billing.account as a where a.billing_account_id = p_account for no key update;
    p_top_up := coalesce((api.payment_named(p_account, p_top_up)).top_up, p_top_up);
    select * into v_before from api.account_read_v2(p_account);
    v_left := api.account_top_up_left(p_account, p_top_up);
    if v_before.currency is null or exists (select from billing.deposit as d where d.deposit_ref = p_reference) then
        null;  -- account_post refuses it, or confirms a repeat
    elsif p_top_up is not null and v_left is null then
        raise exception using errcode = 'OW004', message = 'top_up: the account has no top-up with this reference';
    elsif p_amount > v_left then
        raise exception using errcode = 'OW001',
            message = format('amount: only %s %s is left of the top-up', trim_scale(v_left), v_before.currency);
    elsif p_amount > v_before.refundable then
        raise exception using errcode = 'OW008',
            message = format('account: only %s %s is refundable', trim_scale(v_before.refundable), v_before.currency);
    end if;
    perform billing.account_post(p_reference, p_account, p_kind, -p_amount, p_top_up, p_occurred_at, null);
    perform api.payment_review(p_account);
end $$;
