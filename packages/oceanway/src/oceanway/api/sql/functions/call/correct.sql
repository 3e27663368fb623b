-- Purpose: applies a correction to a call that has succeeded; p_call still has the previous reports. The correction is
--   judged on the whole call: what was paid for the units that fall pays for those that rise, then for the call's
--   debt. The balance pays all that is left, or none of it. What is paid joins the share. A share can grow only in an
--   open window, so the call then moves to one, and a posted window refunds the old share. The call's own runs bill the
--   usage above the share. So a window never has debt, and debt and waivers belong to one call. The balance changes
--   once and at once, by the difference.
-- Locks: the call's runs, the account, then its windows; the caller holds the call.
-- Errors: OW001 the window is purged, or waived usage would move to another unit; OW003 as call_cost.
create or replace function api.call_correct(p_call api.call, p_usage jsonb)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_cost record := api.call_cost(p_call.price_book, p_usage);
    v_is_posted boolean;
    v_state text;
    v_change record;
    v_funds numeric;
    v_share jsonb;
    v_remainders jsonb;
    v_grows boolean;
    v_before numeric;
    v_window bigint := p_call.window_id;
begin
    perform from api.run as a where a.run_id = any (api.call_run_ids(p_call.call_id))
    order by a.run_id for no key update;
    perform from billing.account as a where a.billing_account_id = p_call.account for no key update;
    select w.state into strict v_state from api.spending_window as w where w.window_id = v_window for no key update;
    if v_state = 'purged' then
        raise exception using errcode = 'OW001', message = 'usage: the run is purged and can no longer be corrected';
    end if;
    v_is_posted := v_state = 'posted';
    perform api.credit_apply(p_call.account);
    v_before := api.call_total(p_call.call_id);
    perform api.run_adopt(i.run_id) from unnest(api.call_run_ids(p_call.call_id)) as i (run_id);
    select coalesce(sum(c.freed), 0) as freed, coalesce(sum(c.rise * c.price), 0) as needed,
        coalesce(sum(c.owed), 0) as owed, min(c.unit) filter (where c.loses_waiver) as waived_unit
    into v_change from api.call_unit_changes(p_call, p_usage) as c;
    if v_change.waived_unit is not null and v_change.needed > v_change.freed then
        raise exception using errcode = 'OW001', message = format(
            'usage.%s: was waived, and a waiver cannot move to another unit; lower it in a correction of its own',
            v_change.waived_unit);
    end if;
    select case when b.available - b.debt + api.call_debt(p_call.call_id) + v_change.freed
        >= v_change.needed + v_change.owed then v_change.needed + v_change.owed else v_change.freed end
    into v_funds from api.account_balances_v1(p_call.account) as b;
    select * into v_share, v_remainders, v_grows
    from api.call_divide(p_call, p_usage, greatest(v_funds, v_change.freed));
    v_cost := api.call_cost(p_call.price_book, v_share);
    if v_share <> p_call.share then
        update api.spending_window as w
        set calls = w.calls - v_grows::integer,
            amount = w.amount - p_call.amount + case when v_grows then 0 else v_cost.amount end,
            due_at = case when v_is_posted then now() else w.due_at end
        where w.window_id = v_window;
        if v_is_posted then
            perform billing.advance_set(w.run_id, w.amount) from api.spending_window as w where w.window_id = v_window;
        end if;
    end if;
    perform api.call_correct_runs(p_call, p_usage, v_share, v_remainders);
    if v_grows or not v_is_posted then
        perform billing.account_hold(
            p_call.account, v_cost.amount - case when v_is_posted then 0 else p_call.amount end, false);
    end if;
    if v_grows then
        v_window := api.window_add(p_call.account, p_call.price_book, p_call.occurred_at, v_cost.amount, v_cost.volume);
    end if;
    update api.call as c
    set share = v_share, amount = v_cost.amount, window_id = v_window,
        is_reduced = not v_grows and (c.is_reduced or (v_is_posted and v_share <> p_call.share)),
        run_due_at = case
            when v_share <> p_usage or exists (select from api.run as a where a.run_id = p_call.call_id) then now() end
    where c.call_id = p_call.call_id;
    perform api.credit_follow(p_call.account, p_call.call_id, v_before, api.call_total(p_call.call_id));
end $$;
