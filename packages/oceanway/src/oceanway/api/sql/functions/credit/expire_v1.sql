-- Purpose: posts the expiry of credit that is past its end. With p_sweep it also visits the accounts that
--   have both credit and unpaid calls, which only release 0.3.0 leaves behind.
-- Locks: the accounts, skipping locked ones after the first.
-- Errors: none.
-- Returns: how many accounts it visited.
create or replace function api.credit_expire_v1(p_limit integer, p_sweep boolean)
returns integer
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_account text;
    v_count integer := 0;
begin
    for v_account in
        (select c.account from api.credit as c
         where not c.is_ended and c.ends_at <= now()
           and (c.unspent = 0 or c.held is null or (
               api.credit_unreserved(c.account) > 0 and api.credit_holds(c.account, c.ends_at) < (
                   select sum(k.unspent) from api.credit as k where k.account = c.account and k.ends_at <= c.ends_at)))
         order by c.ends_at limit p_limit)
        union
        (select u.account from api.credit_use as u join api.credit as c using (account)
         where p_sweep and u.credit_ref is null and c.unspent > 0 limit p_limit)
    loop
        -- Waiting is safe for the first account only, and a busy account would otherwise be skipped again and again.
        if v_count = 0 then
            perform from billing.account as a where a.billing_account_id = v_account for no key update;
        else
            perform from billing.account as a where a.billing_account_id = v_account for no key update skip locked;
        end if;
        if found then
            perform api.credit_apply(v_account);
            v_count := v_count + 1;
        end if;
    end loop;
    return v_count;
end $$;
