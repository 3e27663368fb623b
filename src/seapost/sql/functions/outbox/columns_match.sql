-- Purpose: whether a row's header columns equal the fields of its envelope; false if that is not valid JSON. A null
-- `p_occurred_at` or `p_producer` is not compared. A caller that has parsed the envelope passes it as `p_document`.
-- Locks: none.
-- Errors: none.
create or replace function seapost.outbox_columns_match(
    p_envelope bytea, p_event_id uuid, p_event_type text, p_schema_version text, p_aggregate_kind text,
    p_aggregate_id text, p_aggregate_revision bigint, p_occurred_at timestamptz, p_producer text,
    p_document jsonb default null
)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_document jsonb;
begin
    v_document := coalesce(p_document, convert_from(p_envelope, 'UTF8')::jsonb);
    return (v_document ->> 'eventId', v_document ->> 'eventType', v_document ->> 'eventSchemaVersion',
            v_document #>> '{aggregate,kind}', v_document #>> '{aggregate,id}', v_document #>> '{aggregate,revision}')
        is not distinct from
        (p_event_id::text, p_event_type, p_schema_version, p_aggregate_kind, p_aggregate_id, p_aggregate_revision::text)
        and (p_occurred_at is null or (v_document ->> 'occurredAt')::timestamptz is not distinct from p_occurred_at)
        and (v_document ->> 'producer' <> p_producer) is not true;
exception when data_exception or program_limit_exceeded then
    return false;
end $$;
