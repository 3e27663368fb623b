-- Purpose: deletes up to 1000 idempotency records that are older than their period (P6-08).
-- Locks: policy row, the deleted rows
-- Errors: none
create or replace function orbit.retention_idempotency_v1()
returns bigint
language plpgsql
set enable_seqscan = off
set jit = off
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_cutoff timestamptz := now() - make_interval(secs => (orbit.retention_begin()).idempotency_seconds);
    v_count bigint;
begin
    delete from orbit.idempotency_records as i where i.identity_sha256 = any (array(
        select o.identity_sha256 from orbit.idempotency_records as o
        where o.created_at <= v_cutoff order by o.created_at limit 1000));
    get diagnostics v_count = row_count;
    return v_count;
end $$;
