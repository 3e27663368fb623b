-- Purpose: claims an idempotency key; returns null, or the stored response of its first use.
-- Locks: the key, so a concurrent duplicate waits for the first request.
-- Errors: OW003 the key was used for a different request.
create or replace function api.request_begin_v1(p_tenant text, p_key text, p_fingerprint bytea)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_request api.request;
begin
    insert into api.request as r (tenant, idempotency_key, fingerprint) values (p_tenant, p_key, p_fingerprint)
    on conflict (tenant, idempotency_key) do update set created_at = r.created_at
    returning r.* into v_request;
    if v_request.fingerprint <> p_fingerprint then
        raise exception using errcode = 'OW003', message = 'Idempotency-Key: already used for a different request';
    end if;
    return v_request.response;
end $$;
