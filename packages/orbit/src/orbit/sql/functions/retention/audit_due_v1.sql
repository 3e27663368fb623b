-- Purpose: up to 5000 audit rows that are older than their period, as JSON lines to export (P6-08). IDs begin with a
--   timestamp, so the primary key finds the candidates without another index; created_at decides.
-- Locks: none
-- Errors: none
create or replace function orbit.retention_audit_due_v1()
returns table (audit_id text, created_at timestamptz, line text)
language plpgsql
stable
set timezone = 'UTC'
set enable_seqscan = off
set jit = off
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_cutoff timestamptz := (select now() - make_interval(secs => p.audit_seconds) from orbit.retention_policy as p);
begin
    return query
        select a.audit_id::text, a.created_at, row_to_json(a)::text
        from (select * from orbit.audit_log as o order by o.audit_id limit 5000) as a
        where a.created_at <= v_cutoff order by a.audit_id;
end $$;
