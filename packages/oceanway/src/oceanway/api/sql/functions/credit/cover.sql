-- Purpose: lets an account's credit pay for its overdraft. Cash pays for parts of calls without touching their rows,
--   oldest first. So what is still unpaid is the newest parts that add up to the lack of cash.
--   p_uncounted is a decrease that the balance already has, and that must not go ahead of the credit.
-- Locks: none; the caller holds the account.
-- Errors: none.
create or replace function api.credit_cover(p_account text, p_uncounted numeric default 0)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_lacking numeric;
    v_unpaid record;
begin
    if not exists (select from api.credit_use as u where u.account = p_account and u.credit_ref is null) then
        return;
    end if;
    select b.credit + b.charged - b.deposited + p_uncounted into strict v_lacking
    from api.account_read_v2(p_account) as b;
    with gone as (
        delete from api.credit_use as u where u.account = p_account and u.credit_ref is null
        returning u.*, u.high - u.low as amount
    ), part as (
        select g.*, v_lacking + g.amount - sum(g.amount) over (order by g.ordinal desc) as lacking from gone as g
    )
    select array_agg(p.call_id order by p.ordinal) as calls, array_agg(p.high order by p.ordinal) as highs,
        array_agg(greatest(p.low, p.high - p.lacking) order by p.ordinal) as lows
    into v_unpaid from part as p where p.lacking > 0;
    perform api.credit_spend(p_account, v_unpaid.calls, v_unpaid.lows, v_unpaid.highs, true, '-infinity');
end $$;
