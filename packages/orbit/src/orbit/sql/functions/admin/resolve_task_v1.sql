-- Purpose: resolves any task (OPS-08).
-- Locks: those of orbit.task_resolve
-- Errors: OB008, OB012, OB014, OB026
create or replace function orbit.admin_resolve_task_v1(
    p_task_id text, p_expected_revision bigint, p_reason text, p_outcome text, p_result_json text
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform orbit.audit_check_reason(p_reason);
    if p_outcome is null or p_outcome not in ('succeeded', 'failed', 'cancelled') then
        raise exception using errcode = 'OB026', message = 'outcome must be succeeded, failed or cancelled';
    end if;
    perform orbit.task_check_json('result', coalesce(p_result_json, 'null'));
    perform orbit.task_resolve(null, (select t.queue_id from orbit.tasks as t where t.task_id = p_task_id), p_task_id,
        p_expected_revision, p_reason, p_outcome, p_result_json);
    return (select orbit.task_summary(t) from orbit.tasks as t where t.task_id = p_task_id);
end $$;
