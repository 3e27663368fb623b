-- Purpose: rejects an envelope that is not canonical JSON or breaks a rule of REF-01. The caller has validated its
-- header fields.
-- Locks: none.
-- Errors: SP006 invalid envelope.
create or replace function seapost.outbox_check_envelope(p_envelope bytea, p_document jsonb)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    if seapost.outbox_is_usual(p_envelope, p_document, (p_document ->> 'eventId')::uuid,
            (p_document ->> 'occurredAt')::timestamptz) then
        return;
    end if;
    perform seapost.outbox_explain_envelopes(array[p_envelope]);
    if seapost.canonical_json_v1(p_document) <> p_envelope then
        raise exception using errcode = 'SP006', message = 'an envelope must be in canonical form (RFC 8785)',
            detail = 'eventId ' || (p_document ->> 'eventId');
    end if;
end $$;
