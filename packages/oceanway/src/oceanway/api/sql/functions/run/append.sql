-- Purpose: adds a usage report to a run, unless it equals the latest one, and makes the run due for forwarding.
-- Locks: the run.
-- Errors: none.
create or replace function api.run_append(p_run text, p_usage jsonb)
returns void
language sql
set search_path = pg_catalog, pg_temp
as $$
    update api.run as r
    set reports = r.reports || jsonb_build_array(p_usage), revision = r.revision + 1,
        forward_at = coalesce(r.forward_at, now())
    where r.run_id = p_run and r.reports -> -1 is distinct from p_usage
$$;
