-- Purpose: posts cash that a bank or payment provider has taken back, even if that overdraws the account, or returns it
--   if p_amount is negative. The entry is a refund or a top-up, so that statements add up for every client. Its
--   reference is `|reason|p_reference`; no caller's reference starts with `|`.
-- Locks: the account.
-- Errors: as billing.account_post.
create or replace function api.account_take_back(
    p_account text, p_reason text, p_reference text, p_amount numeric, p_top_up text, p_occurred_at timestamptz
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    perform from billing.account as a where a.billing_account_id = p_account for no key update;
    perform api.credit_apply(p_account);  -- the entry must not decide what credit has paid or kept so far
    perform billing.account_post(format('|%s|%s', p_reason, p_reference), p_account,
        case when p_amount > 0 then 'refund' else 'top_up' end, -p_amount, p_top_up, p_occurred_at, null);
    perform api.credit_apply(p_account);
end $$;
