-- Purpose: revokes a key; returns null if it does not exist.
-- Locks: the key.
-- Errors: none.
create or replace function api.key_revoke_v1(p_id text)
returns boolean
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    update api.key as k set revoked_at = coalesce(k.revoked_at, clock_timestamp()) where k.key_id = p_id returning true
$$;
