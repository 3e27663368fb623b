-- Purpose: whether the ledger does not yet have a window's amount.
-- Locks: none.
-- Errors: none.
create or replace function api.window_is_pending(p_window bigint)
returns boolean
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select w.due_at is not null or coalesce(r.state = 'open' or r.settled <> w.amount, false)
    from api.spending_window as w left join billing.reservation as r using (run_id)
    where w.window_id = p_window
$$;
