-- Purpose: the first 120 characters of the results of these tasks, for a list of failures (OPS-08).
-- Locks: none
-- Errors: none
create or replace function orbit.admin_preview_results_v1(p_task_ids text[])
returns table (task_id text, preview text)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select t.task_id::text, left(t.result_json, 120) || case when length(t.result_json) > 120 then '…' else '' end
    from orbit.tasks as t where t.task_id = any (p_task_ids) and t.result_json is not null
$$;
