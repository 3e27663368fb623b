-- Purpose: returns all of a chargeback to its account. Idempotent.
-- Locks: the account; as payment_review.
-- Errors: as billing.account_post; OW004 no such chargeback.
create or replace function api.account_reverse_chargeback_v1(
    p_account text, p_reference text, p_occurred_at timestamptz
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform api.account_take_back(p_account, 'chargeback_reversed', p_reference, d.amount, d.origin_ref, p_occurred_at)
    from billing.deposit as d where d.deposit_ref = '|chargeback|' || p_reference and d.billing_account_id = p_account;
    if not found then
        raise exception using errcode = 'OW004',
            message = 'reference: the account has no such chargeback; for a dispute at Stripe, resend its events';
    end if;
    perform api.payment_review(p_account);
end $$;
