-- Purpose: posts the expiry of an account's ended credit. What open calls need of it at its end is held for them, and
--   expires when they release it. Billing calls it before it checks the cover of an admission.
-- Locks: none; the caller holds the account.
-- Errors: none.
create or replace function api.credit_end(p_account text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_credit api.credit;
    v_expired numeric;
    v_kept numeric;
    v_earlier numeric := 0;
begin
    for v_credit in
        select * from api.credit as c
        where c.account = p_account and c.ends_at <= clock_timestamp() and (c.unspent > 0 or not c.is_ended)
        order by c.ends_at, c.credit_ref
    loop
        v_kept := case when coalesce(v_credit.held, 0) = 0 then 0
            else greatest(least(v_credit.held, api.credit_holds(p_account, v_credit.ends_at) - v_earlier), 0) end;
        v_expired := greatest(least(v_credit.unspent - v_kept, api.credit_unreserved(p_account)), 0);
        if v_expired > 0 then
            -- No caller's reference starts with `|`.
            perform billing.account_post('|expiry|' || gen_random_uuid(), p_account, 'expiry', -v_expired,
                v_credit.credit_ref,
                case when v_credit.held is null and not v_credit.is_ended then v_credit.ends_at end, null);
        end if;
        update api.credit as c
        set amount = c.amount - v_expired, unspent = c.unspent - v_expired, held = c.unspent - v_expired,
            is_ended = c.unspent = v_expired
        where c.credit_ref = v_credit.credit_ref
          and (v_expired > 0 or c.unspent = 0 or c.held is distinct from c.unspent);
        v_earlier := v_earlier + v_credit.unspent - v_expired;
    end loop;
end $$;
