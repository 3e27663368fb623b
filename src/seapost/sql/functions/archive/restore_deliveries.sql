-- Purpose: restores the deliveries of restored events, with their attempts, acknowledgements and publication, and the
-- text of each receipt that cannot be rebuilt from its event.
-- Locks: the rows inserted.
-- Errors: none.
create or replace function seapost.archive_restore_deliveries(p_event_ids uuid[], p_facts text[])
returns void
language sql
set search_path = pg_catalog, pg_temp
as $$
    with given as materialized (
        select u.event_id, u.facts::jsonb as facts from unnest(p_event_ids, p_facts) as u (event_id, facts)),
    owed as materialized (
        select e.event_id, e.digest, m.member_id, d.destination, d."createdAt", d.attempts, k.*
        from given as g
        join seapost.event as e on e.event_id = g.event_id
        cross join lateral jsonb_to_recordset(g.facts -> 'deliveries') as d (
            destination text, "createdAt" timestamptz, attempts jsonb, acknowledgement jsonb)
        cross join lateral jsonb_to_record(d.acknowledgement) as k (
            "attemptId" bigint, "acknowledgedAt" timestamptz, "receiptRef" text, "receiptDigest" text, receipt text)
        left join seapost.delivery_set_member as m on m.definition_id = e.definition_id and m.event_type = e.event_type
          and m.schema_version = e.schema_version and m.destination = d.destination),
    tries as materialized (
        select o.event_id, o.destination, t.* from owed as o
        cross join lateral jsonb_to_recordset(o.attempts) as t (
            "attemptId" bigint, "attemptNumber" int, token uuid, owner text, "startedAt" timestamptz, finish jsonb)),
    deliveries as (
        insert into seapost.delivery (event_id, created_at, member_id, destination)
        select o.event_id, o."createdAt", o.member_id, o.destination from owed as o),
    starts as (
        insert into seapost.delivery_attempt_start (event_id, attempt_id, token, started_at, attempt_number,
            destination, owner)
        select t.event_id, t."attemptId", t.token, t."startedAt", t."attemptNumber", t.destination, t.owner
        from tries as t),
    finishes as (
        insert into seapost.delivery_attempt_finish (event_id, attempt_id, finished_at, outcome, error_code, error_ref)
        select t.event_id, t."attemptId", (t.finish ->> 'finishedAt')::timestamptz,
            array_position(array['acknowledged', 'retryable', 'non_retryable', 'lease_expired_unknown'],
                t.finish ->> 'outcome'),
            t.finish ->> 'errorCode', t.finish ->> 'errorRef'
        from tries as t where t.finish is not null),
    acknowledgements as (
        insert into seapost.delivery_acknowledgement (event_id, attempt_id, acknowledged_at, destination,
            receipt_digest, receipt_ref)
        select o.event_id, o."attemptId", o."acknowledgedAt", o.destination, decode(o."receiptDigest", 'hex'),
            seapost.delivery_stored_reference(o.destination, o.event_id, o."receiptRef")
        from owed as o
        where o."attemptId" is not null),
    receipts as (
        insert into seapost.restored_receipt (event_id, destination, receipt_candidate)
        select o.event_id, o.destination, convert_to(o.receipt, 'UTF8') from owed as o
        where o.receipt is not null
          and seapost.archive_receipt(o.member_id, o.event_id, o.digest, decode(o."receiptDigest", 'hex')) is null)
    insert into seapost.publication (event_id, published_at)
    select g.event_id, (g.facts ->> 'publishedAt')::timestamptz from given as g where g.facts ? 'publishedAt'
$$;
