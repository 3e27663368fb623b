-- Purpose: creates or corrects the run of a leased window or call. Does nothing if that is already done.
-- Locks: as window_post or call_post.
-- Errors: OW001 as window_post.
-- Returns: a row for a new run, which the caller must pass to post_reserve_v1 in the same transaction.
create or replace function api.post_begin_v1(p_run text)
returns table (id text, tenant text, account text, units text[], currency text, amount numeric)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_window api.spending_window;
    v_run text := p_run;
    v_amount numeric;
begin
    select * into v_window from api.spending_window as w where w.run_id = p_run;
    if found then
        v_amount := api.window_post(v_window);
    else
        select * into v_run, v_amount from api.call_post(p_run);
    end if;
    return query
    select r.run_id, r.tenant, r.account, r.units, a.currency, v_amount
    from api.run as r join billing.account as a on a.billing_account_id = r.account
    where r.run_id = v_run and v_amount is not null;
end $$;
