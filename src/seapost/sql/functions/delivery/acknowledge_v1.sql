-- Purpose: acknowledges leased deliveries of one destination. Finishes the attempt, records the receipt, and marks the
-- event published after its last mandatory delivery. The attempt, fencing token, event digest, route and receipt
-- contents must all match; the function computes the receipt digest itself. Returns only rejected deliveries: 'stale'
-- if the caller no longer holds the lease, or 'invalid' if the receipt does not match, which leaves the delivery
-- unchanged (AMB-52, DLV-07, DLV-12, AMB-47). A queue's jobs are noted for the counts of their tasks (TSK-39).
-- Locks: an advisory lock per event with several mandatory destinations, in key order, so that concurrent final
-- acknowledgements see each other; then the delivery_lease rows in event order.
-- Errors: SP011 a lease was settled twice, SP012 wrong isolation level, SP013 invalid argument, 23505 duplicate
-- delivery in the call, 22P02 the receipt of a leased delivery is not JSON; each rolls back the whole call.
create or replace function seapost.delivery_acknowledge_v1(
    p_destination text, p_event_ids uuid[], p_attempt_ids bigint[], p_tokens uuid[], p_event_digests bytea[],
    p_receipt_type text, p_receipt_schema_version text, p_receipt_algorithm text,
    p_receipt_refs text[], p_receipt_candidates bytea[]
)
returns table (event_id uuid, attempt_id bigint, result text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set plan_cache_mode = force_generic_plan  -- otherwise calls with short arrays are replanned every time
as $$
#variable_conflict use_column
declare
    v_now timestamptz := seapost.clock_now();
    v_imported constant int[] := array(select b.definition_id from seapost.bootstrap as b);
    v_redelivered constant uuid[] := array(  -- later generations, which redelivery_acknowledge records
        select g.event_id from seapost.delivery_generation as g
        where g.destination = p_destination and g.outcome is null and g.event_id = any (p_event_ids));
    v_members int[];
    v_single_routes int[];
    v_shared_routes int[];
    v_consumers text[];
    v_projection_names text[];
    v_projection_versions text[];
    v_templates text[];
    v_repeat_indexes bigint[];
    v_done bigint[];
    v_shared uuid[];
    v_events uuid[];
    v_jobs uuid[];
    v_moved int;
begin
    if current_setting('transaction_isolation') <> 'read committed' then
        raise exception using errcode = 'SP012',
            message = 'deliveries must be acknowledged in a READ COMMITTED transaction';
    end if;
    p_event_ids := seapost.delivery_checked_ids(p_destination, p_event_ids, cardinality(p_attempt_ids),
        cardinality(p_tokens), cardinality(p_event_digests), cardinality(p_receipt_refs),
        cardinality(p_receipt_candidates));
    -- Looks up the routes that accept this receipt type once, so that the main statement joins only the lease. On a
    -- route that is the event's only mandatory one, that statement also publishes the event. Imported events use
    -- delivery_publish instead, which keeps their original publication time (AMB-40).
    select array_agg(m.member_id),
        array_agg(m.member_id) filter (where m.siblings = 1 and m.definition_id <> all (v_imported)),
        array_agg(m.member_id) filter (where m.siblings > 1 or m.definition_id = any (v_imported)),
        array_agg(m.consumer_name), array_agg(m.projection_name), array_agg(m.projection_version),
        array_agg(seapost.delivery_usual_receipt(
            m.destination, m.consumer_name, m.projection_name, m.event_type, m.schema_version))
    into v_members, v_single_routes, v_shared_routes, v_consumers, v_projection_names, v_projection_versions,
        v_templates
    from seapost.delivery_set_member as m
    where m.destination = p_destination and m.expected_receipt_type = p_receipt_type
      and m.expected_receipt_schema_version = p_receipt_schema_version and p_receipt_algorithm = 'jcs-sha256-v1';
    if v_shared_routes is not null then
        v_shared := seapost.delivery_lock_publications(p_destination, p_event_ids, v_shared_routes);
    end if;

    with held as materialized (  -- LATERAL forces one index probe per argument, even if statistics show an empty table
        select g.event_id, g.attempt_id, g.receipt_ref, sha256(g.receipt_candidate) as receipt_digest, l.member_id,
            g.ordinal, g.event_digest, l.attempt_count, g.event_id = any (v_redelivered) as is_again
        from (select * from unnest(
                p_event_ids, p_attempt_ids, p_tokens, p_event_digests, p_receipt_refs, p_receipt_candidates)
              with ordinality as g (event_id, attempt_id, token, event_digest, receipt_ref, receipt_candidate, ordinal)
              order by event_id offset 0) as g
        cross join lateral (
            select l.member_id, l.attempt_count, array_position(v_members, l.member_id) as route_index
            from seapost.delivery_lease as l
            where l.event_id = g.event_id and l.destination = p_destination and l.attempt_id = g.attempt_id
              and l.token = g.token and l.event_digest = g.event_digest and l.member_id = any (v_members)
            for update) as l
        cross join lateral (  -- fast path: a receipt with exactly the expected bytes is not parsed
            select case when g.receipt_candidate = convert_to(v_templates[l.route_index][1]
                || encode(g.event_digest, 'hex') || '","eventId":"' || g.event_id || v_templates[l.route_index][2],
                'UTF8') then null else coalesce(convert_from(g.receipt_candidate, 'UTF8')::jsonb, '{}') end as content
            offset 0) as r
        where r.content is null or seapost.delivery_receipt_matches(r.content, g.event_id, g.event_digest,
            p_destination, v_consumers[l.route_index], v_projection_names[l.route_index],
            v_projection_versions[l.route_index])),
    moved as (  -- by key, never by ctid: a renewal updates these rows
        delete from seapost.delivery_lease as l
        where l.event_id = any (array(select h.event_id from held as h)) and l.destination = p_destination
        returning 1),
    finished as (
        insert into seapost.delivery_attempt_finish (event_id, attempt_id, finished_at, outcome)
        select h.event_id, h.attempt_id, v_now, 1 from held as h),
    acknowledged as (
        insert into seapost.delivery_acknowledgement (event_id, attempt_id, acknowledged_at, destination,
            receipt_digest, receipt_ref)
        select h.event_id, h.attempt_id, v_now, p_destination, h.receipt_digest,
            seapost.delivery_stored_reference(p_destination, h.event_id, h.receipt_ref)
        from held as h where not h.is_again),
    latest as (  -- a first attempt if there is one, because its receipt is certainly new
        insert into seapost.latest_receipt (acknowledged_at, event_id, member_id, is_repeat, destination, event_digest,
            receipt_digest, receipt_ref)
        select v_now, h.event_id, h.member_id, h.is_again or h.attempt_count > 1, p_destination, h.event_digest,
            h.receipt_digest, h.receipt_ref
        from held as h where p_receipt_type not in ('WebhookReceipt', 'EndpointReceipt', 'PublishReceipt')
        order by 4, 2 desc limit 1
        on conflict do nothing),
    published as (
        insert into seapost.publication (event_id, published_at)
        select h.event_id, v_now from held as h where h.member_id = any (v_single_routes) and not h.is_again)
    select array_agg(h.attempt_id), array_agg(h.event_id), array_agg(h.ordinal) filter (where h.is_again),
        (select count(*) from moved)
    into v_done, v_events, v_repeat_indexes, v_moved from held as h;
    if coalesce(cardinality(v_done), 0) <> v_moved then
        raise exception using errcode = 'SP011', message = 'a lease was settled more than once',
            detail = 'destination ' || p_destination;
    end if;
    if v_repeat_indexes is not null then
        perform seapost.redelivery_acknowledge(p_destination, v_repeat_indexes, p_event_ids, p_attempt_ids,
            p_receipt_refs, p_receipt_candidates, v_now);
    end if;
    if v_moved > 0 and (starts_with(p_destination, 'queue-') or starts_with(p_destination, 'tasks-')) then
        v_jobs := v_events;
        if v_repeat_indexes is not null then  -- a replay of a job that has succeeded is no further success
            v_jobs := array(
                select a.event_id from seapost.delivery_acknowledgement as a
                where a.event_id = any (v_events) and a.destination = p_destination and a.attempt_id = any (v_done));
        end if;
        insert into seapost.task_success (acknowledged_at, attempt_id, destination, event_ids)
        values (v_now, v_done[1], p_destination, v_jobs);
    end if;
    if v_shared is not null then
        perform seapost.delivery_publish(v_shared);
    end if;
    perform seapost.ordering_release(p_destination, v_events);
    if v_moved < cardinality(p_event_ids) then
        return query
        select * from seapost.delivery_refused(p_destination, p_event_ids, p_attempt_ids, p_tokens, v_done);
    end if;
end $$;
