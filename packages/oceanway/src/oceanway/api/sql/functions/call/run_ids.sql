-- Purpose: the IDs that a call's own runs have, if they exist. The second run bills units that the first was created
--   without. No caller's ID contains `/`, and the longest leaves room for one character. Has no SET clause, so that the
--   planner can inline it.
-- Locks: none.
-- Errors: none.
create or replace function api.call_run_ids(p_call text)
returns text[]
language sql
immutable
as $$
    select array[p_call, p_call || '/']
$$;
