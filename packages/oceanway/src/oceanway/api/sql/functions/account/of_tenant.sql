-- Purpose: the accounts of a tenant, whose names start with p_prefix. Has no SET clause, so that the planner can inline
--   it.
-- Locks: none.
-- Errors: none.
create or replace function api.account_of_tenant(p_prefix text)
returns setof billing.account
language sql
stable
as $$
    select * from billing.account as a
    where a.billing_account_id >= p_prefix and (p_prefix = '' or a.billing_account_id < left(p_prefix, -1) || '}')
      and coalesce(substring(a.billing_account_id from '^ow[.]api/[^|]+[|]'), '') = p_prefix
$$;
