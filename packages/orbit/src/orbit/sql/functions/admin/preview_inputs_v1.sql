-- Purpose: the first 120 characters of the inputs of these tasks, for a list (OPS-08).
-- Locks: none
-- Errors: none
create or replace function orbit.admin_preview_inputs_v1(p_task_ids text[])
returns table (task_id text, preview text)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select t.task_id::text, left(t.input_json, 120) || case when length(t.input_json) > 120 then '…' else '' end
    from orbit.tasks as t where t.task_id = any (p_task_ids)
$$;
