-- Purpose: cancels any task (OPS-08).
-- Locks: those of orbit.task_cancel
-- Errors: OB008, OB012, OB014, OB026
create or replace function orbit.admin_cancel_task_v1(p_task_id text, p_expected_revision bigint, p_reason text)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform orbit.audit_check_reason(p_reason);
    perform orbit.task_cancel(null, (select t.queue_id from orbit.tasks as t where t.task_id = p_task_id), p_task_id,
        p_expected_revision, p_reason);
    return (select orbit.task_with_note(t, orbit.task_summary(t)) from orbit.tasks as t where t.task_id = p_task_id);
end $$;
