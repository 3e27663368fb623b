-- Purpose: takes back what is not yet refunded of a top-up, or ends a credit now. Idempotent.
-- Locks: the account.
-- Errors: OW004 no such top-up or credit; OW008 more than the refundable cash.
create or replace function api.account_void_v1(p_account text, p_reference text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_left numeric;
begin
    perform from billing.account as a where a.billing_account_id = p_account for no key update;
    update api.credit as c set ends_at = least(c.ends_at, clock_timestamp())
    where c.credit_ref = p_reference and c.account = p_account;
    if found then
        perform api.credit_apply(p_account);
        return;
    end if;
    p_reference := coalesce((api.payment_named(p_account, p_reference)).top_up, p_reference);
    v_left := api.account_top_up_left(p_account, p_reference);
    if v_left is null then
        raise exception using errcode = 'OW004', message = 'reference: the account has no such top-up or credit';
    elsif v_left > 0 then
        -- No caller's reference starts with `|`.
        perform api.account_refund_v1(p_account, '|void|' || p_reference, 'void', v_left, p_reference, null);
    end if;
end $$;
