-- Purpose: returns the columns to store for a receipt. A standard ConsumerReceipt@1 is reduced to three fields, and
-- loses its reference if that is the default. Any other is kept whole. The fields are read at their usual offsets and
-- count only if they rebuild the same bytes, by the template of the view inbox_receipts. Stored rows depend on that
-- template, so it must never change. To let the planner inline it, the function is one query with qualified names and
-- no search_path setting. The planner folds the constant part of each offset into one number.
-- Locks: none.
-- Errors: none.
create or replace function seapost.inbox_compact(
    p_consumer text, p_event_id uuid, p_event_digest bytea, p_receipt_ref text, p_receipt_candidate bytea
)
returns table (receipt_ref text, receipt_candidate bytea, destination text, event_type text, schema_version text)
language sql
stable
as $$
    select case when u.is_standard and p_receipt_ref = p_consumer || ':' || p_event_id then null else p_receipt_ref end,
        case when u.is_standard then null else p_receipt_candidate end,
        case when u.is_standard then u.destination end,
        case when u.is_standard then u.event_type end,
        case when u.is_standard then u.schema_version end
    from (
        select f.*, p_receipt_ref is not null and p_receipt_candidate = pg_catalog.convert_to(pg_catalog.concat(
            '{"consumerName":"', p_consumer, '","consumerReceiptDigestAlgorithmVersion":"jcs-sha256-v1"'
            ',"consumerReceiptSchemaVersion":"1","destination":"', f.destination,
            '","eventEnvelopeDigestAlgorithmVersion":"jcs-sha256-v1","eventEnvelopeSha256":"',
            pg_catalog.encode(p_event_digest, 'hex'), '","eventId":"', p_event_id,
            '","eventSchemaVersion":"', f.schema_version, '","eventType":"', f.event_type, '","outcome":"applied"}'
        ), 'UTF8') as is_standard
        from (
            select t.destination, pg_catalog.split_part(t.tail, '"', 1) as schema_version,
                pg_catalog.split_part(t.tail, '"', 5) as event_type
            from (  -- `escape` accepts any bytes, unlike a conversion from UTF-8
                select d.destination, pg_catalog.encode(pg_catalog.substr(p_receipt_candidate,
                    1 + pg_catalog.octet_length(  -- the template up to the schema version, without its values
                        '{"consumerName":"","consumerReceiptDigestAlgorithmVersion":"jcs-sha256-v1"'
                        ',"consumerReceiptSchemaVersion":"1","destination":"'
                        '","eventEnvelopeDigestAlgorithmVersion":"jcs-sha256-v1","eventEnvelopeSha256":"'
                        '","eventId":"","eventSchemaVersion":"')
                    + 64 + 36  -- the digest in hexadecimal and the event ID
                    + pg_catalog.octet_length(p_consumer || d.destination), 250), 'escape') as tail
                from (
                    select pg_catalog.split_part(pg_catalog.encode(pg_catalog.substr(p_receipt_candidate,
                        1 + pg_catalog.octet_length(  -- the template up to the destination, without the consumer
                            '{"consumerName":"","consumerReceiptDigestAlgorithmVersion":"jcs-sha256-v1"'
                            ',"consumerReceiptSchemaVersion":"1","destination":"')
                        + pg_catalog.octet_length(p_consumer), 100), 'escape'), '"', 1) as destination
                    offset 0) as d  -- OFFSET evaluates each step once
                offset 0) as t
            offset 0) as f
        offset 0) as u
$$;
