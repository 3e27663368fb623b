-- Purpose: deletes credentials that ended before the audit period and own no subscription (P6-08).
-- Locks: policy row, the deleted rows
-- Errors: none
create or replace function orbit.retention_credentials_v1()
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
begin
    delete from orbit.credentials as c
    where least(c.revoked_at, c.expires_at) <= v_cutoff
      and not exists (select from orbit.event_subscriptions as s where s.owner_credential_id = c.credential_id);
    get diagnostics v_count = row_count;
    return v_count;
end $$;
