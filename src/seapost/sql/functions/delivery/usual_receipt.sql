-- Purpose: returns the prefix and suffix of a route's canonical ConsumerReceipt@1. Between them go the event's digest
-- in hexadecimal, `","eventId":"` and its ID. A receipt with exactly these bytes satisfies delivery_receipt_matches
-- without being parsed; any other must be checked. The prefix is null for a projection route. To let the planner inline
-- it, the function is one expression with qualified names and no search_path setting.
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_usual_receipt(
    p_destination text, p_consumer_name text, p_projection_name text, p_event_type text, p_schema_version text
)
returns text[]
language sql
stable
as $$
    select array[
        case when p_projection_name is null then pg_catalog.concat(
            '{"consumerName":', pg_catalog.to_json(p_consumer_name),
            ',"consumerReceiptDigestAlgorithmVersion":"jcs-sha256-v1"'
            ',"consumerReceiptSchemaVersion":"1","destination":',
            pg_catalog.to_json(p_destination),
            ',"eventEnvelopeDigestAlgorithmVersion":"jcs-sha256-v1","eventEnvelopeSha256":"') end,
        pg_catalog.concat(
            '","eventSchemaVersion":', pg_catalog.to_json(p_schema_version),
            ',"eventType":', pg_catalog.to_json(p_event_type), ',"outcome":"applied"}')]
$$;
