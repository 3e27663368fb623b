-- Purpose: records the result of forwarding. A run that changed meanwhile stays due. A run that failed keeps its lease
--   as a retry delay and moves to the end of the queue.
-- Locks: the runs in order.
-- Errors: none.
create or replace function api.forward_finish_v1(p_runs text[], p_revisions integer[], p_error text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform from api.run as a where a.run_id = any (p_runs) order by a.run_id for no key update;
    update api.run as a
    set forward_error = p_error, leased_until = case when p_error is null then '-infinity' else a.leased_until end,
        forward_at = case when p_error is not null then now() when a.revision <> f.revision then a.forward_at
                          when a.outcome is null then a.expires_at end
    from unnest(p_runs, p_revisions) as f (run_id, revision)
    where a.run_id = f.run_id;
end $$;
