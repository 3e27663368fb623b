-- Purpose: stores the response for an idempotency key.
-- Locks: the key, which the caller holds.
-- Errors: none.
create or replace function api.request_finish_v1(p_tenant text, p_key text, p_response text)
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    update api.request as r set response = p_response where r.tenant = p_tenant and r.idempotency_key = p_key
$$;
