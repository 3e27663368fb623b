-- Purpose: the `content_digest` of an ingested message: its type, this payload, its tenant, and its key if it has one.
-- Locks: none.
-- Errors: none.
create or replace function seapost.outbox_ingest_digest(p_document jsonb, p_payload jsonb)
returns bytea
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    return sha256(convert_to(jsonb_build_array(p_document -> 'eventType', p_payload, p_document -> 'tenant',
        nullif(p_document #>> '{aggregate,id}', p_document ->> 'eventId'))::text, 'UTF8'));
end $$;
