-- Purpose: whether call_post has work to do for a call that is due. A missing own run can be created at once. Usage
--   waits for that run's finalization and for the call's refunds, which may be its cover.
-- Locks: none.
-- Errors: none.
create or replace function api.call_is_postable(p_call api.call)
returns boolean
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select case when r.state is null and (p_call.outcome = 'failed' or p_call.share <> p_call.reports -> -1) then true
        else r.state is distinct from 'open' and not exists (
            select from unnest(p_call.refunding_windows) as w (window_id) where api.window_is_pending(w.window_id)) end
    from (values (p_call.call_id)) as c (run_id) left join billing.reservation as r using (run_id)
$$;
