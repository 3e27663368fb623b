-- Purpose: adds to a destination's chain a manifest without events, whose member `cancelled` lists up to 1,000
-- events that the stream will never carry. Each is a JSON array of producer, kind, ID, revision, event ID and
-- type, in hexadecimal, because a manifest must have no escapes. The revision is null if no projection may pass it
-- (DLY-02).
-- Locks: the stream_cancellation rows, SKIP LOCKED; those of stream_record_v2.
-- Errors: none.
create or replace function seapost.stream_record_cancellations(p_destination text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_chains constant text[] := seapost.stream_chains(p_destination);
    v_revisions json;
begin
    if not exists (select from seapost.stream_cancellation as c where c.destination = any (v_chains)) then
        return;
    end if;
    with taken as (
        delete from seapost.stream_cancellation as c where c.ctid = any (array(
            select o.ctid from seapost.stream_cancellation as o
            where o.destination = any (v_chains) limit 1000 for update skip locked))
        returning c.event_id, c.entry)
    select json_agg(coalesce(t.entry, encode(convert_to(json_build_array(
        e.producer, e.kind, e.id, p.revision, t.event_id, e.type)::text, 'UTF8'), 'hex')))
    into v_revisions
    from taken as t
    left join lateral (
        select convert_from(e.envelope, 'UTF8')::jsonb ->> 'producer', e.aggregate_kind, e.aggregate_id,
            e.aggregate_revision, e.event_type
        from seapost.event as e where e.event_id = t.event_id
        union all
        select k.producer, k.aggregate_kind, a.aggregate_id, a.aggregate_revision, k.event_type
        from seapost.archived_event as a
        join seapost.archived_kind as k on k.kind_id = a.kind_id where a.event_id = t.event_id
        limit 1) as e (producer, kind, id, revision, type) on true
    left join lateral (
        select e.revision where e.id <> t.event_id::text and not exists (  -- another event may have taken the revision
            select from seapost.projection_revision_types(e.producer, e.kind, e.id, e.revision) as r
            where r.event_type <> 'seapost.cancelled@1')) as p on true
    where t.entry is not null or e.id is not null;
    if v_revisions is not null then
        perform seapost.stream_record_v2(
            p_destination, array[json_build_object('cancelled', v_revisions)], false, null);
    end if;
end $$;
