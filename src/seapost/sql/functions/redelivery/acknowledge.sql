-- Purpose: records the receipts of later generations. `p_accepted` has the array positions that delivery_acknowledge_v1
-- has verified. The first receipt for a delivery that the append created also acknowledges that delivery and can
-- publish the event, as does one from another version of that delivery's projection. No other
-- receipt affects publication (PUB-01).
-- Locks: the generation rows; the caller holds their leases and publication locks.
-- Errors: none.
create or replace function seapost.redelivery_acknowledge(
    p_destination text, p_accepted bigint[], p_event_ids uuid[], p_attempt_ids bigint[], p_receipt_refs text[],
    p_receipt_candidates bytea[], p_moment timestamptz
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_first uuid[];
begin
    with given as materialized (
        select u.*, (select g.ctid from seapost.delivery_generation as g
                     where g.event_id = u.event_id and g.destination = p_destination and g.outcome is null) as address
        from unnest(p_event_ids, p_attempt_ids, p_receipt_refs, p_receipt_candidates) with ordinality
            as u (event_id, attempt_id, receipt_ref, candidate, place)
        where u.place in (select unnest(p_accepted))),
    closed as (  -- by ctid: only the holder of the lease updates an open generation
        update seapost.delivery_generation as g
        set outcome = 'acknowledged', finished_at = p_moment, attempt_id = u.attempt_id, receipt_ref = u.receipt_ref,
            receipt_digest = sha256(u.candidate)
        from given as u where g.ctid = u.address
        returning g.*),
    dropped as (
        delete from seapost.redelivery_envelope as x
        where x.event_id = any (array(select u.event_id from given as u)) and x.destination = p_destination),
    frozen as (
        insert into seapost.delivery_acknowledgement (event_id, attempt_id, acknowledged_at, destination,
            receipt_digest, receipt_ref)
        select c.event_id, c.attempt_id, p_moment, p_destination, c.receipt_digest,
            seapost.delivery_stored_reference(p_destination, c.event_id, c.receipt_ref)
        from closed as c
        where exists (
            select from seapost.delivery as d where d.event_id = c.event_id and d.member_id = c.member_id offset 0)
           or exists (
            select from seapost.delivery as d
            join seapost.delivery_set_member as o on o.member_id = d.member_id
            join seapost.delivery_set_member as n on n.member_id = c.member_id and n.projection_name = o.projection_name
            where d.event_id = c.event_id and d.destination = p_destination offset 0)
        on conflict do nothing returning event_id)
    select array_agg(f.event_id) into v_first from frozen as f;
    perform seapost.delivery_publish(v_first);
end $$;
