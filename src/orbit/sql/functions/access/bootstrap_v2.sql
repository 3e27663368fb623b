-- Purpose: as access_bootstrap_v1; p_own_results limits the credential to its application's results (AUT-15).
-- Locks: those of access_bootstrap_v1.
-- Errors: those of access_bootstrap_v1.
create or replace function orbit.access_bootstrap_v2(
    p_namespace text, p_application text, p_queues text[], p_credential_name text, p_token_sha256 bytea,
    p_actions text[], p_max_open_tasks integer, p_own_results boolean
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return orbit.credential_mark(orbit.access_bootstrap_v1(p_namespace, p_application, p_queues, p_credential_name,
        p_token_sha256, p_actions, p_max_open_tasks), p_own_results);
end $$;
