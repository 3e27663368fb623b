-- Purpose: closes the open windows of an account, or of all accounts if it is null. A forwarder then posts them.
-- Locks: the windows, skipping locked ones.
-- Errors: none.
-- Returns: how many of these accounts' windows are not posted yet. Call it again until that is 0.
create or replace function api.window_close_v1(p_account text default null)
returns bigint
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    with due as materialized (
        select w.window_id from api.spending_window as w
        where w.state = 'open' and (p_account is null or w.account = p_account) for no key update skip locked)
    update api.spending_window as w set state = 'closed', due_at = now() from due as d where w.window_id = d.window_id;
    select count(*) from api.spending_window as w
    where w.state in ('open', 'closed') and (p_account is null or w.account = p_account)
$$;
