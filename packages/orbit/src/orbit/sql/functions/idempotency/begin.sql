-- Purpose: inserts the idempotency identity of a request, or returns the stored response of an earlier one (IDM-08). A
--   concurrent duplicate waits on the unique index. If the response is null, the caller must do the work and call
--   idempotency_end, which a guard enforces at commit. The keys of task requests outlast a rotation (IDM-13).
-- Locks: the identity (a unique key, the first lock of its transaction).
-- Errors: OB015 the key belongs to another request.
create or replace function orbit.idempotency_begin(
    p_credential orbit.credentials, p_action text, p_target text, p_key text, p_request_sha256 text
)
returns table (identity text, response_status integer, response_json text)
language plpgsql
volatile
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
#variable_conflict use_column
declare
    v_identity text := orbit.idempotency_identity(
        p_credential.namespace_id,
        coalesce(case when starts_with(p_action, 'task.') then p_credential.key_scope end, p_credential.credential_id),
        p_action, p_target, p_key);
    v_known orbit.idempotency_records;
begin
    loop
        insert into orbit.idempotency_records as i (
            identity_sha256, namespace_id, credential_id, action, request_sha256)
        values (v_identity, p_credential.namespace_id, p_credential.credential_id, p_action, p_request_sha256)
        on conflict (identity_sha256) do nothing;
        if found then
            return query select v_identity, null::integer, null::text;
            return;
        end if;
        select i.* into v_known from orbit.idempotency_records as i where i.identity_sha256 = v_identity;
        exit when found;  -- otherwise retention deleted it between the two statements
    end loop;
    if v_known.request_sha256 <> p_request_sha256 then
        raise exception using errcode = 'OB015', message = 'the idempotency key was used for another request';
    end if;
    perform pg_logical_emit_message(true, 'orbit', '');  -- a replay waits for synchronous standbys too
    return query select v_identity, v_known.response_status, v_known.response_json;
end $$;
