-- Purpose: the retention periods as JSON; null means forever (P6-08).
-- Locks: none
-- Errors: none
create or replace function orbit.retention_policy_v1()
returns text
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return (select row_to_json(b) from (
        select p.journal_seconds, p.tasks_seconds, p.idempotency_seconds, p.audit_seconds
        from orbit.retention_policy as p) as b);
end $$;
