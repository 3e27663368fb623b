-- Purpose: sets an account's low-balance threshold, or removes it if it is null. Another threshold re-arms the alert.
-- Locks: the alert.
-- Errors: none; the caller checks that the account exists.
create or replace function api.alert_set_v1(p_tenant text, p_account text, p_threshold numeric)
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    delete from api.balance_alert as l where l.account = p_account and p_threshold is null;
    insert into api.balance_alert as l (account, tenant, threshold)
    select p_account, p_tenant, p_threshold where p_threshold is not null
    on conflict (account) do update
    set threshold = excluded.threshold, is_armed = l.is_armed or l.threshold <> excluded.threshold
$$;
