-- Purpose: posts the expiry of an account's ended credit, and assigns its next charges to the credit that is left,
--   earliest end first. An overdraft counts among those charges. Credit that open calls have reserved expires only
--   when they release it, and credit that a correction returns after its end expires again.
-- Locks: none; the caller holds the account.
-- Errors: none.
-- Returns: whether anything expired.
create or replace function api.credit_plan(p_account text)
returns boolean
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_now constant timestamptz := clock_timestamp();
    v_account record;
    v_credit api.credit;
    v_next numeric;
    v_left numeric;
    v_expired numeric;
    v_has_expired boolean := false;
begin
    select * into strict v_account from api.account_read_v2(p_account);
    v_next := least(v_account.charged, v_account.deposited - v_account.credit);
    for v_credit in select * from api.credit as c where c.account = p_account order by c.ends_at, c.credit_ref loop
        v_left := api.credit_left(v_credit, v_account.charged);
        v_expired := case when v_credit.ends_at <= v_now
            then greatest(least(v_left, v_account.available), 0) else 0 end;
        if v_expired > 0 then
            -- No caller's reference starts with `|`.
            perform billing.account_post('|expiry|' || gen_random_uuid(), p_account, 'expiry', -v_expired,
                v_credit.credit_ref, case when not v_credit.is_ended then v_credit.ends_at end, null);
            v_account.available := v_account.available - v_expired;
            v_left := v_left - v_expired;
            v_has_expired := true;
        end if;
        update api.credit as c
        set amount = c.amount - v_expired, planned_at_total = v_account.charged,
            pays = c.pays * nummultirange(numrange(null, v_account.charged))
                + nummultirange(numrange(v_next, v_next + v_left)),
            is_ended = c.ends_at <= v_now and v_left = 0
        where c.credit_ref = v_credit.credit_ref;
        v_next := v_next + v_left;
    end loop;
    return v_has_expired;
end $$;
