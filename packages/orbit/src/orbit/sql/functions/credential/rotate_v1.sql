-- Purpose: replaces a credential with one that has the same application, name, actions, scope, lifetime, visibility and
--   task keys (IDM-13). The old one expires after at most p_grace_seconds (OPS-04) and still owns its subscriptions
--   (AUT-09). Returns the new one's body as JSON, without the token.
-- Locks: the old credential.
-- Errors: OB026 no such credential; it is revoked, has ended or was rotated already; the grace is out of range.
create or replace function orbit.credential_rotate_v1(
    p_credential_id text, p_token_sha256 bytea, p_grace_seconds integer default 0
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_old orbit.credentials;
    v_now timestamptz;
    v_id text;
    v_reach text;
begin
    if p_grace_seconds is null or p_grace_seconds not between 0 and 31536000 then
        raise exception using errcode = 'OB026', message = 'grace must be 0 seconds to 365 days';
    end if;
    select c.* into v_old from orbit.credentials as c where c.credential_id = p_credential_id for update;
    if not found then
        raise exception using errcode = 'OB026', message = 'the credential does not exist';
    end if;
    v_now := clock_timestamp();
    if v_old.revoked_at is not null or v_old.expires_at <= v_now
        or exists (select from orbit.credentials as c where c.rotated_from = p_credential_id) then
        raise exception using errcode = 'OB026',
            message = 'the credential is revoked, expired or already rotated; issue a new one';
    end if;
    v_id := orbit.credential_insert(v_old.namespace_id, v_old.application_id, v_old.name, p_token_sha256, v_old.actions,
        v_old.all_queues, v_old.queue_ids, v_now + (v_old.expires_at - v_old.created_at), p_credential_id);
    update orbit.credentials as c
    set expires_at = least(c.expires_at, v_now + make_interval(secs => p_grace_seconds))
    where c.credential_id = p_credential_id;
    update orbit.credentials as c set key_scope = coalesce(v_old.key_scope, p_credential_id)
    where c.credential_id = v_id;
    v_reach := case when v_old.own_results then 'own' when v_old.all_results then 'all' end;
    perform orbit.credential_write_reach(v_id, v_reach);
    return left(orbit.credential_body(v_id), -1) || coalesce(',"' || v_reach || '_results":true}', '}');
end $$;
