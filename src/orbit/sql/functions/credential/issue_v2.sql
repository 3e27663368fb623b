-- Purpose: as credential_issue_v1; p_own_results limits the credential to its application's results (AUT-15).
-- Locks: those of credential_issue_v1.
-- Errors: those of credential_issue_v1.
create or replace function orbit.credential_issue_v2(
    p_namespace text, p_application text, p_name text, p_token_sha256 bytea, p_actions text[], p_all_queues boolean,
    p_queues text[], p_expires_in_seconds integer, p_own_results boolean
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return orbit.credential_mark(orbit.credential_issue_v1(p_namespace, p_application, p_name, p_token_sha256,
        p_actions, p_all_queues, p_queues, p_expires_in_seconds), p_own_results);
end $$;
