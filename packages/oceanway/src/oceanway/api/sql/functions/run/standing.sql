-- Purpose: a whole run's reports without those that were replaced: the first report, then each correction.
-- Locks: none.
-- Errors: none; null for no run.
create or replace function api.run_standing(p_run api.run)
returns jsonb
language sql
immutable
set search_path = pg_catalog, pg_temp
as $$
    select jsonb_path_query_array(p_run.reports, '$[$first to last]', jsonb_build_object('first', p_run.replaced))
$$;
