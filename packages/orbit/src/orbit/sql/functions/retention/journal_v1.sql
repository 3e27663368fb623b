-- Purpose: one batch of journal cleanup under the policy. A delivery stays for an hour after its acknowledgement, or
--   for the journal period if that is shorter, so that a repeated ACK still finds it (P6-08).
-- Locks: those of orbit.admin_purge_journal_v1
-- Errors: OB026
create or replace function orbit.retention_journal_v1(p_namespace text, p_after bigint)
returns table (reached bigint, results bigint, deliveries bigint)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query select * from orbit.admin_purge_journal_v1(
        p_namespace, p_after, (select least(p.journal_seconds, 3600) from orbit.retention_policy as p));
end $$;
