-- Purpose: deletes a limit; returns null if it does not exist.
-- Locks: the account.
-- Errors: none.
create or replace function api.limit_remove_v1(p_account text, p_tag text, p_value text, p_period text)
returns boolean
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    select from billing.account as a where a.billing_account_id = p_account for no key update;
    delete from api.spending_limit as l
    where l.account = p_account and l.tag = p_tag and l.value = coalesce(p_value, '') and l.period = p_period
    returning true
$$;
