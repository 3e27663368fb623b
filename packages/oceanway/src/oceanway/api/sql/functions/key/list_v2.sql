-- Purpose: all keys, oldest first.
-- Locks: none.
-- Errors: none.
create or replace function api.key_list_v2()
returns table (
    id text, tenant text, scopes text[], created_at timestamptz, revoked_at timestamptz, account text
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select k.key_id, k.tenant, k.scopes, k.created_at, k.revoked_at, k.account from api.key as k order by k.created_at
$$;
