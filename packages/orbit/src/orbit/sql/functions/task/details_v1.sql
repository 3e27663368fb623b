-- Purpose: a task that the credential may see, with its input and reason (TSK-16).
-- Locks: none
-- Errors: OB001..OB004, OB008
create or replace function orbit.task_details_v1(p_token_sha256 bytea, p_task_id text)
returns text
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return orbit.task_details(orbit.task_read(orbit.access_check(p_token_sha256, 'tasks:inspect'), p_task_id));
end $$;
