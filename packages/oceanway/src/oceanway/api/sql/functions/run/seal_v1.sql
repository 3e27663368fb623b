-- Purpose: seals runs for a purge, and returns those that cannot be sealed: a report is not forwarded yet, or the run
--   belongs to a window whose calls still accept corrections. Runs that the API did not admit are ignored.
-- Locks: the runs in order.
-- Errors: none.
create or replace function api.run_seal_v1(p_runs text[])
returns setof text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform from api.run as r where r.run_id = any (p_runs) order by r.run_id for no key update;
    update api.run as r set is_sealed = true
    where r.run_id = any (p_runs) and r.forward_at is null and not r.is_sealed
      -- A call's correction is accepted before it reaches a run. A purged window accepts none, and stays purged.
      and not exists (select from api.spending_window as w where w.run_id = r.run_id and w.state <> 'purged')
      and not exists (
          select from api.call as c join api.spending_window as w using (window_id)
          where c.call_id = api.run_call_id(r.run_id) and (w.state <> 'purged' or c.run_due_at is not null));
    return query select r.run_id from api.run as r where r.run_id = any (p_runs) and not r.is_sealed;
end $$;
