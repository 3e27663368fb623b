-- Purpose: keeps the totals of spending limits in step with a call that is recorded, reported, closed or corrected.
-- Locks: the account, if a report raises what an open call takes; every other writer holds it already.
-- Errors: none.
create or replace function api.guard_limited()
returns trigger
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_held numeric := 0;
begin
    if new.outcome is null then
        v_held := api.limit_held(new.reserved, new.price_book, new.reports);
        if v_held = api.limit_held(old.reserved, old.price_book, old.reports) then
            return null;
        end if;
        perform from billing.account as a where a.billing_account_id = new.account for no key update;
    end if;
    if exists (select from api.spending_limit as l where l.account = new.account) then
        if tg_op = 'UPDATE' and old.outcome is null then
            v_held := v_held - api.limit_held(old.reserved, old.price_book, old.reports);
        end if;
        perform api.limit_count(new.account, new.tags, new.occurred_at,
            (tg_op = 'INSERT' and (new.outcome <> 'expired' or not api.call_is_superseded(new.call_id)))::integer,
            new.amount - coalesce(old.amount, 0), v_held);
    end if;
    return null;
end $$;
