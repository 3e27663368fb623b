-- Purpose: a page of an account's top-ups, refunds, voids, credit and expiries, in the order of posting.
-- Locks: none.
-- Errors: none.
create or replace function api.account_entries_v1(p_account text, p_offset integer, p_limit integer)
returns table (
    kind text, amount numeric, reference text, origin text, occurred_at timestamptz, expires_at timestamptz
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select d.kind, d.amount, case when d.kind not in ('void', 'expiry') then d.deposit_ref end, d.origin_ref,
        coalesce(d.occurred_at, d.booked_at), d.expires_at
    from billing.deposit as d where d.billing_account_id = p_account
    order by d.booked_at, d.deposit_ref offset p_offset limit p_limit
$$;
