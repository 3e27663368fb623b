-- Purpose: account_funds at the end of a statement, with its netted reversals moved from the top-ups to the refunds.
-- Locks: none.
-- Errors: none.
create or replace function api.account_net_funds(p_account text, p_start timestamptz, p_before jsonb, p_end timestamptz)
returns jsonb
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select f || jsonb_strip_nulls(jsonb_build_object('top_up', ((f ->> 'top_up')::numeric - n.amount)::text,
        'refund', ((f ->> 'refund')::numeric + n.amount)::text))
    from api.account_funds(p_account, p_end) as f cross join lateral (
        select sum((c.entry).amount) from api.account_cash(p_account, p_start, p_before, p_end, f) as c
        where c.is_netted) as n (amount)
$$;
