-- Purpose: the inverse of call_run_ids. Has no SET clause, so that the planner can inline it.
-- Locks: none.
-- Errors: none.
create or replace function api.run_call_id(p_run text)
returns text
language sql
immutable
as $$
    select pg_catalog.rtrim(p_run, '/')
$$;
