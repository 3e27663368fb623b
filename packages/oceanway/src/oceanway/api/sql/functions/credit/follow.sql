-- Purpose: records what pays for a change of a call's charge, which the account's balance already has. An increase
--   is paid by credit first. A decrease returns what paid for the call last (REF-61). p_admitted_at is given
--   when the charge replaces the call's reservation.
-- Locks: none; the caller holds the account.
-- Errors: none.
create or replace function api.credit_follow(
    p_account text, p_call text, p_before numeric, p_after numeric, p_admitted_at timestamptz default 'infinity'
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_is_short boolean;
    v_has_credit boolean;
    v_first api.credit;
begin
    select a.available < 0 into v_is_short from billing.account as a where a.billing_account_id = p_account;
    select * into v_first from api.credit as c where c.account = p_account and c.unspent > 0
    order by c.ends_at, c.credit_ref limit 1;
    v_has_credit := found;
    if p_after > p_before and v_first.unspent >= p_after - p_before and v_first.ends_at > clock_timestamp()
        and not v_is_short
    then  -- the usual case: one credit pays for all of it, and none has ended
        insert into api.credit_use (call_id, account, credit_ref, low, high)
        values (p_call, p_account, v_first.credit_ref, p_before, p_after);
        update api.credit as c set unspent = c.unspent - (p_after - p_before) where c.credit_ref = v_first.credit_ref;
        return;
    elsif p_after > p_before then
        if v_is_short or v_has_credit then
            perform api.credit_spend(
                p_account, array[p_call], array[p_before], array[p_after], v_is_short, p_admitted_at);
        end if;
        if v_is_short then
            perform api.credit_cover(p_account);
        end if;
    elsif p_after < p_before then
        perform api.credit_cover(p_account, p_before - p_after);
        update api.credit as c set unspent = c.unspent + r.amount
        from (
            select u.credit_ref, sum(u.high - greatest(u.low, p_after)) as amount from api.credit_use as u
            where u.call_id = p_call and u.high > p_after group by u.credit_ref) as r
        where c.credit_ref = r.credit_ref;
        v_has_credit := v_has_credit or found;
        delete from api.credit_use as u where u.call_id = p_call and u.low >= p_after;
        update api.credit_use as u set high = p_after where u.call_id = p_call and u.high > p_after;
        if v_has_credit then
            perform api.credit_cover(p_account, 'infinity');
        end if;
    end if;
    if v_has_credit then
        perform api.credit_end(p_account);
    end if;
end $$;
