-- Purpose: any task, with its input and reason (OPS-08).
-- Locks: none
-- Errors: OB008
create or replace function orbit.admin_get_task_v1(p_task_id text)
returns text
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_body text := (select orbit.task_details(t) from orbit.tasks as t where t.task_id = p_task_id);
begin
    if v_body is null then
        raise exception using errcode = 'OB008', message = format('task %s was not found', left(p_task_id, 64));
    end if;
    return v_body;
end $$;
