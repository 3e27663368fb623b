-- Purpose: returns events in archive format: the envelope, the delivery set digest and the history as JSON. The history
-- has deliveries, attempts, acknowledgements, redeliveries, cancellation, publication and any receipts stored in this
-- database.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.archive_read_v1(p_kind text, p_event_ids uuid[])
returns table (event_id uuid, digest bytea, envelope bytea, facts text)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
#variable_conflict use_column
begin
    if cardinality(p_event_ids) > 10000 or p_kind not in ('event', 'accepted_event') then
        raise exception using errcode = 'SP013',
            message = 'p_kind must be event or accepted_event, and p_event_ids must have at most 10000 items';
    end if;
    if p_kind = 'accepted_event' then
        return query
        select e.event_id, e.digest, e.envelope,
            json_build_object('acceptedAt', seapost.archive_moment(e.accepted_at))::text
        from seapost.accepted_event as e where e.event_id = any (p_event_ids) order by e.event_id;
        return;
    end if;
    return query
    select e.event_id, e.digest, e.envelope, json_strip_nulls(json_build_object(
        'createdAt', seapost.archive_moment(e.created_at),
        'deliverySetDefinitionDigest', encode(v.definition_digest, 'hex'),
        'deliveries', coalesce(d.list, '[]'::json),
        'redeliveries', case when exists (
            select from seapost.delivery_generation as g where g.event_id = e.event_id offset 0)
            then seapost.archive_redeliveries(e.event_id) end,
        'cancellation', (
            select json_build_object('cancelledAt', seapost.archive_moment(c.cancelled_at), 'replacedBy', c.replaced_by)
            from seapost.cancelled_events as c where c.event_id = e.event_id),
        'publishedAt', seapost.archive_moment(p.published_at)))::text
    from seapost.event as e
    join seapost.delivery_set_version as v on v.definition_id = e.definition_id
    left join lateral (
        select q.published_at from seapost.publication as q where q.event_id = e.event_id offset 0) as p on true
    left join lateral (
        select json_agg(json_build_object(
            'destination', o.destination, 'createdAt', seapost.archive_moment(o.created_at),
            'attempts', coalesce(t.list, '[]'::json), 'acknowledgement', a.document) order by o.destination) as list
        from seapost.delivery as o
        left join lateral (
            select json_agg(json_build_object('attemptId', s.attempt_id, 'attemptNumber', s.attempt_number,
                'token', s.token, 'owner', s.owner, 'startedAt', seapost.archive_moment(s.started_at),
                'finish', case when f.attempt_id is not null then json_build_object(
                    'finishedAt', seapost.archive_moment(f.finished_at),
                    'outcome',
                        (array['acknowledged', 'retryable', 'non_retryable', 'lease_expired_unknown'])[f.outcome],
                    'errorCode', f.error_code, 'errorRef', f.error_ref) end) order by s.attempt_id) as list
            from seapost.delivery_attempt_start as s
            left join seapost.delivery_attempt_finish as f on f.event_id = s.event_id and f.attempt_id = s.attempt_id
            where s.event_id = o.event_id and s.destination = o.destination) as t on true
        left join lateral (
            select json_build_object('attemptId', k.attempt_id,
                'acknowledgedAt', seapost.archive_moment(k.acknowledged_at),
                'receiptRef', coalesce(k.receipt_ref, k.destination || ':' || k.event_id),
                'receiptDigest', encode(k.receipt_digest, 'hex'),
                'receipt', seapost.archive_receipt(o.member_id, e.event_id, e.digest, k.receipt_digest)) as document
            from seapost.delivery_acknowledgement as k
            where k.event_id = o.event_id and k.destination = o.destination offset 0) as a on true
        where o.event_id = e.event_id) as d on true
    where e.event_id = any (p_event_ids) order by e.event_id;
end $$;
