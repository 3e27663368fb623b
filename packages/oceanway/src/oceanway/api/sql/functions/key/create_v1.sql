-- Purpose: stores the digest of a new API key.
-- Locks: none.
-- Errors: 23514 an unknown scope.
create or replace function api.key_create_v1(p_id text, p_digest bytea, p_tenant text, p_scopes text[])
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    insert into api.key (key_id, secret_digest, tenant, scopes) values (p_id, p_digest, p_tenant, p_scopes)
$$;
