-- Purpose: applies a correction to a call that has succeeded; p_call still has the previous reports. The correction is
--   judged on the whole call: what was paid for the units that fall pays for those that rise, and only the rest needs
--   cover. A share can grow only in an open window, so the call then moves to one, and a posted window refunds the old
--   share. The call's own runs bill the usage above the share. So a window never has debt, and debt and waivers belong
--   to one call. Refunds are advanced, so the balance changes once, by the difference.
-- Locks: the call's runs, the account, then its windows; the caller holds the call.
-- Errors: OW001 the window is purged, or waived usage would move to another unit; OW003 as call_cost.
create or replace function api.call_correct(p_call api.call, p_usage jsonb)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_own_units constant text[] := (select a.units from api.run as a where a.run_id = p_call.call_id);
    v_cost record := api.call_cost(p_call.price_book, p_usage);
    v_is_posted boolean;
    v_state text;
    v_change record;
    v_held numeric := 0;
    v_share jsonb;
    v_grows boolean;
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
    select coalesce(sum(c.freed), 0) as freed, coalesce(sum(c.rise * c.price), 0) as needed,
        min(c.unit) filter (where c.loses_waiver) as waived_unit,
        bool_or(c.rise > 0 and c.unit <> all (v_own_units)) as has_foreign
    into v_change from api.call_changes(p_call, p_usage) as c;
    if v_change.waived_unit is not null and v_change.needed > v_change.freed then
        raise exception using errcode = 'OW001', message = format(
            'usage.%s: was waived, and a waiver cannot move to another unit; lower it in a correction of its own',
            v_change.waived_unit);
    end if;
    -- A plain increase of a share that the ledger already has stays with the call's own run, which checks the cover.
    if v_change.needed > v_change.freed
        and (v_change.freed > 0 or v_change.has_foreign or not (v_is_posted or v_own_units is not null))
    then
        if billing.account_hold(p_call.account, v_change.needed - v_change.freed, true) then
            v_held := v_change.needed - v_change.freed;
        end if;
    end if;
    -- The funds go to the rising units in turn. Those that the own run lacks come first, as their debt needs another.
    select coalesce(jsonb_object_agg(s.unit, trim_scale(s.kept + s.added)::text)
            filter (where s.kept + s.added > 0), '{}'),
        coalesce(bool_or(s.added > 0), false)
    into v_share, v_grows
    from (
        select c.unit, c.kept, case
            when c.price = 0 then case when v_is_posted and v_change.freed = 0 and not c.is_foreign then 0
                else c.rise end
            else least(c.rise, div(greatest(c.funds, 0) * 1000000000, c.price) * 0.000000001) end as added
        from (
            select k.*, coalesce(k.unit <> all (v_own_units), false) as is_foreign,
                v_change.freed + v_held + k.rise * k.price - sum(k.rise * k.price)
                    over (order by k.unit <> all (v_own_units) desc, k.unit collate "C") as funds
            from api.call_changes(p_call, p_usage) as k) as c) as s;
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
    perform api.call_lower_runs(p_call, p_usage, v_share);
    if v_grows or not v_is_posted then
        perform billing.account_hold(
            p_call.account, v_cost.amount - v_held - case when v_is_posted then 0 else p_call.amount end, false);
    end if;
    if v_grows then
        v_window := api.window_add(p_call.account, p_call.price_book, p_call.occurred_at, v_cost.amount, v_cost.volume);
    end if;
    update api.call as c
    set share = v_share, amount = v_cost.amount, window_id = v_window,
        is_reduced = not v_grows and (c.is_reduced or (v_is_posted and v_share <> p_call.share)),
        run_due_at = case when v_own_units is not null or v_share <> p_usage then now() end
    where c.call_id = p_call.call_id;
end $$;
