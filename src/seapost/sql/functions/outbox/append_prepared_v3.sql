-- Purpose: like outbox_append_prepared_v2, but faster if the client passes the header fields of envelopes that all have
-- one event type and schema version. `p_headers` is null, or UTF-8 text with one line for each envelope, in the order
-- of their event IDs: the event ID, occurredAt and the aggregate's revision, kind and ID, separated by tabs. Guard
-- level strict compares these with the envelope, and audit_places does at either level. Headers are ignored if
-- `p_not_before` is not null, as it must be for bit 4 of `p_generated`.
-- Locks: those of outbox_append_prepared_v2.
-- Errors: those of outbox_append_prepared_v2.
create or replace function seapost.outbox_append_prepared_v3(
    p_envelopes bytea[], p_generated int[], p_not_before timestamptz[], p_event_type text, p_schema_version text,
    p_headers bytea
)
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return seapost.outbox_append_prepared_v4(
        p_envelopes, p_generated, p_not_before, p_event_type, p_schema_version, p_headers, null);
end $$;
