-- Purpose: stores the digest of a new key that reads one account.
-- Locks: none.
-- Errors: none.
create or replace function api.key_create_for_account_v1(p_id text, p_digest bytea, p_tenant text, p_account text)
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    insert into api.key (key_id, secret_digest, tenant, scopes, account)
    values (p_id, p_digest, p_tenant, '{account}', p_account)
$$;
