-- Purpose: a condition that fails its statement unless the key is valid, belongs to the tenant and has the scope.
-- Locks: none.
-- Errors: OW004 no such key.
create or replace function api.key_require_v1(p_digest bytea, p_tenant text, p_scope text)
returns boolean
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform from api.key as k
    where k.secret_digest = p_digest and k.revoked_at is null and k.tenant = p_tenant and p_scope = any (k.scopes);
    if not found then
        raise exception using errcode = 'OW004', message = 'the API key is unknown or revoked';
    end if;
    return true;
end $$;
