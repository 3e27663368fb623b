-- Purpose: deletes exported audit rows, provided that they are older than their period (P6-08).
-- Locks: policy row, the deleted rows
-- Errors: none
create or replace function orbit.retention_audit_exported_v1(p_audit_ids text[])
returns bigint
language plpgsql
set enable_seqscan = off
set jit = off
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_cutoff timestamptz := now() - make_interval(secs => (orbit.retention_begin()).audit_seconds);
    v_count bigint;
    v_until timestamptz;
begin
    with deleted as (
        delete from orbit.audit_log as a
        where a.audit_id = any (p_audit_ids) and (a.created_at <= v_cutoff) is true  -- not an index condition (GEN-11)
        returning a.created_at)
    select count(*), max(d.created_at) into v_count, v_until from deleted as d;
    update orbit.retention_policy as p set audit_deleted_until = greatest(p.audit_deleted_until, v_until);
    return v_count;
end $$;
