-- Purpose: applies a correction to a call that has succeeded. Before its window is posted, a covered correction simply
--   replaces the share. Otherwise the share can only fall, and the call's own run bills the usage above it. So a
--   window never has debt, and debt and waivers belong to one call.
-- Locks: the account, then its windows; the caller holds the call.
-- Errors: OW001 the window is purged; OW003 as call_cost.
create or replace function api.call_correct(p_call api.call, p_usage jsonb)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_has_run constant boolean := exists (select from api.run as a where a.run_id = p_call.call_id);
    v_cost record := api.call_cost(p_call.price_book, p_usage);
    v_state text;
    v_share jsonb;
    v_window bigint;
begin
    perform from billing.account as a where a.billing_account_id = p_call.account for no key update;
    select w.state into strict v_state from api.spending_window as w
    where w.window_id = p_call.window_id for no key update;
    if v_state = 'purged' then
        raise exception using errcode = 'OW001', message = 'usage: the run is purged and can no longer be corrected';
    end if;
    if v_state <> 'posted' and not v_has_run then
        if billing.account_hold(p_call.account, v_cost.amount - p_call.amount, v_cost.amount > p_call.amount) then
            update api.spending_window as w set calls = w.calls - 1, amount = w.amount - p_call.amount
            where w.window_id = p_call.window_id;
            v_window := api.window_add(
                p_call.account, p_call.price_book, p_call.occurred_at, v_cost.amount, v_cost.volume);
            update api.call as c set share = p_usage, amount = v_cost.amount, window_id = v_window, run_due_at = null
            where c.call_id = p_call.call_id;
            return;
        end if;
    end if;
    select coalesce(jsonb_object_agg(s.key, least(s.value::numeric, (p_usage ->> s.key)::numeric)::text), '{}')
    into v_share from jsonb_each_text(p_call.share) as s where p_usage ? s.key;
    v_cost := api.call_cost(p_call.price_book, v_share);
    if v_share <> p_call.share then
        update api.spending_window as w
        set amount = w.amount + v_cost.amount - p_call.amount,
            due_at = case v_state when 'posted' then now() else w.due_at end
        where w.window_id = p_call.window_id;
        if v_state <> 'posted' then
            perform billing.account_hold(p_call.account, v_cost.amount - p_call.amount, false);
        end if;
    end if;
    update api.call as c
    set share = v_share, amount = v_cost.amount,
        is_reduced = c.is_reduced or (v_state = 'posted' and v_share <> c.share),
        run_due_at = case when v_has_run or v_share <> p_usage then now() end
    where c.call_id = p_call.call_id;
end $$;
