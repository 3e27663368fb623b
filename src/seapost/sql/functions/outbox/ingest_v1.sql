-- Purpose: outbox_ingest_v2 with its defaults: a repeat must have the same type, payload, tenant and key.
-- Locks: those of outbox_ingest_v2.
-- Errors: those of outbox_ingest_v2.
create or replace function seapost.outbox_ingest_v1(
    p_source text, p_message_id bytea, p_envelope bytea, p_generated int default 0,
    p_not_before timestamptz default null
)
returns uuid
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return seapost.outbox_ingest_v2(p_source, p_message_id, p_envelope, p_generated, p_not_before);
end $$;
