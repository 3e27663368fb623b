-- Purpose: a page of a tenant's accounts in the byte order of their names, after the name p_after.
-- Locks: none.
-- Errors: none.
create or replace function api.account_list_v1(p_prefix text, p_after text, p_limit integer)
returns table (
    id text, currency text, deposited numeric, available numeric, reserved numeric, charged numeric, debt numeric,
    balance numeric, credit numeric, refundable numeric, low_balance numeric
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select p.id, b.*
    from (
        select a.billing_account_id as id from api.account_of_tenant(p_prefix) as a
        where a.billing_account_id > p_prefix || p_after order by 1 limit p_limit) as p
    cross join lateral api.account_read_v2(p.id) as b
    order by p.id
$$;
