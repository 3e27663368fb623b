-- Purpose: changes the periods that p_periods names, and audits the new policy in every namespace (P6-08).
-- Locks: policy row
-- Errors: OB026
create or replace function orbit.admin_set_retention_v1(p_periods jsonb)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_new orbit.retention_policy := jsonb_populate_record(orbit.retention_begin(), p_periods);
begin
    -- Otherwise a replayed submission would return a task that no longer exists.
    if v_new.tasks_seconds is not null and coalesce(v_new.idempotency_seconds > v_new.tasks_seconds, true) then
        raise exception using errcode = 'OB026',
            message = 'the idempotency period must not be longer than the tasks period';
    end if;
    update orbit.retention_policy
    set journal_seconds = v_new.journal_seconds, tasks_seconds = v_new.tasks_seconds,
        idempotency_seconds = v_new.idempotency_seconds, audit_seconds = v_new.audit_seconds;
    perform orbit.audit_write(n.namespace_id, null, 'retention.set', 'namespace', n.namespace_id,
        orbit.retention_policy_v1()::json) from orbit.namespaces as n;
    return orbit.retention_policy_v1();
end $$;
