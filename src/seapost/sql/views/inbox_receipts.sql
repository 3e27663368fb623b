-- Purpose: the receipts in a consumer database, for operators and auditors. Applications use inbox_read_v1.
create view seapost.inbox_receipts as
select i.consumer, i.event_id, i.committed_at, encode(i.event_digest, 'hex') as event_envelope_sha256,
       coalesce(i.receipt_ref, i.consumer || ':' || i.event_id) as receipt_ref,
       encode(coalesce(i.receipt_digest, sha256(r.candidate)), 'hex') as receipt_digest,
       r.candidate as receipt_candidate
from seapost.inbox_receipt as i
cross join lateral (
    -- Rebuilds what inbox_compact left out, so every reader of a receipt's reference, digest or bytes uses this view.
    -- The template is not in a function, because each querying role would need the right to execute it.
    select coalesce(i.receipt_candidate, convert_to(concat(
        '{"consumerName":"', i.consumer, '","consumerReceiptDigestAlgorithmVersion":"jcs-sha256-v1"'
        ',"consumerReceiptSchemaVersion":"1","destination":"', i.destination,
        '","eventEnvelopeDigestAlgorithmVersion":"jcs-sha256-v1","eventEnvelopeSha256":"',
        encode(i.event_digest, 'hex'), '","eventId":"', i.event_id,
        '","eventSchemaVersion":"', i.schema_version, '","eventType":"', i.event_type, '","outcome":"applied"}'
    ), 'UTF8')) as candidate) as r;
