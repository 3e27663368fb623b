-- Purpose: reruns any task (OPS-08, TSK-22). In a selection, one that was cancelled or resolved is refused.
-- Locks: those of orbit.task_rerun
-- Errors: OB008, OB012, OB013, OB014, OB026
create or replace function orbit.admin_rerun_task_v2(
    p_task_id text, p_expected_revision bigint, p_reason text, p_in_selection boolean
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_queue_id constant text := (select t.queue_id from orbit.tasks as t where t.task_id = p_task_id);
    v_task orbit.tasks;
begin
    if p_in_selection then
        perform orbit.task_check_selectable(v_queue_id, p_task_id);
    end if;
    v_task := orbit.task_rerun(null, v_queue_id, p_task_id, p_expected_revision, p_reason);
    return orbit.task_summary(v_task);
end $$;
