-- Purpose: extracts the header columns from the envelopes, so that the columns always match the bytes. Omits envelopes
-- with an invalid header (REF-01). If parsing fails, outbox_explain_envelopes reports the field and the rule.
-- Locks: none.
-- Errors: SP006 invalid envelope.
create or replace function seapost.outbox_envelope_headers(p_envelopes bytea[])
returns table (
    envelope bytea, event_id uuid, event_type text, schema_version text, aggregate_kind text, aggregate_id text,
    aggregate_revision bigint, occurred_at timestamptz
)
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_column
begin
    begin
        return query
        select h.envelope, h.id::uuid, h.event_type, h.schema_version, h.kind, h.key, h.revision,
            h.time_text::timestamptz
        from (
            select d.envelope, d.document ->> 'eventId', d.document ->> 'eventType',
                d.document ->> 'eventSchemaVersion',
                d.document -> 'aggregate' ->> 'kind', d.document -> 'aggregate' ->> 'id',
                (d.document -> 'aggregate' ->> 'revision')::bigint, d.document ->> 'occurredAt'
            from (
                select u.envelope, convert_from(u.envelope, 'UTF8')::jsonb
                from (select unnest(p_envelopes)) as u (envelope)
                -- OFFSET 0 keeps the planner from repeating an expression at each use.
                offset 0) as d (envelope, document)
            offset 0) as h (envelope, id, event_type, schema_version, kind, key, revision, time_text)
        -- A canonical UUIDv7. A regular expression would cost more than parsing the envelope.
        where h.id::uuid::text = h.id and h.id like '______________7%' and substr(h.id, 20, 1) in ('8', '9', 'a', 'b')
          and h.event_type is not null and h.schema_version is not null
          and h.kind is not null and length(h.key) between 1 and 200 and h.revision between 1 and 9007199254740991
          and h.time_text like '____-__-__T__:__:__.______Z';
    exception when data_exception or statement_too_complex then
        perform seapost.outbox_explain_envelopes(p_envelopes);
        raise exception using errcode = 'SP006', message = 'invalid envelope', detail = sqlerrm;
    end;
end $$;
