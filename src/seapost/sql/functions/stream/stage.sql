-- Purpose: stores the wanted events of a batch that are new. One whose ID is already known with other bytes, in the
-- outbox, its archives, stream_event or the batch itself, becomes a rejection. An event that was missing unblocks its
-- key up to the next missing one. One that is only offered, and that no manifest has listed, is ignored if it is beyond
-- the horizon or was skipped. An event that was or will be rejected does not wait for a manifest, since none lists it.
-- Locks: the caller holds the advisory lock "intake".
-- Errors: none.
create or replace function seapost.stream_stage(
    p_stream text, p_first uuid, p_horizon uuid, p_names text[], p_ignored text[], p_routed text[], p_ordered text[],
    p_event_ids uuid[], p_kinds text[], p_envelopes bytea[], p_offered uuid[]
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_now constant timestamptz := seapost.clock_now();
    v_keys constant text[] := array(
        select distinct s.key_hash from seapost.stream_event as s
        where s.event_id = any (p_event_ids) and s.stream || '' = p_stream and s.envelope is null offset 0);
begin
    with given as materialized (
        select u.*, sha256(u.envelope) as digest, coalesce(
            (select e.digest from seapost.event as e where e.event_id = u.event_id),
            (select a.digest from seapost.archived_event as a where a.event_id = u.event_id),
            (select sha256(s.envelope) from seapost.stream_event as s
             where s.event_id = u.event_id and s.stream = p_stream)) as stored,
            first_value(u.ordinal) over one as first, first_value(sha256(u.envelope)) over one as first_digest
        from unnest(p_event_ids, p_kinds, p_envelopes) with ordinality as u (event_id, kind, envelope, ordinal)
        where u.event_id >= p_first and seapost.stream_is_wanted(u.kind, p_names, p_ignored)
          and ((u.event_id in (select unnest(p_offered))) is not true
              or seapost.stream_is_welcome(p_stream, u.event_id, p_horizon)
              or exists (select from seapost.stream_event as s
                         where s.event_id = u.event_id and s.stream || '' = p_stream offset 0))
        window one as (partition by u.event_id order by u.ordinal)),
    rejected as (
        insert into seapost.stream_rejection (received_at, event_id, stream, reason, body, digest)
        select v_now, g.event_id, p_stream, 'conflict', g.envelope, sha256(g.envelope) from given as g
        where g.digest <> coalesce(g.stored, g.first_digest)
        on conflict do nothing),
    accounted as (  -- listed here, but appended by another stream, or its route has been removed
        delete from seapost.stream_event as s
        where s.stream || '' = p_stream and s.envelope is null and s.event_id = any (array(
            select unnest(p_event_ids) except select g.event_id from given as g where g.stored is null)))
    insert into seapost.stream_event as s (event_id, place, noticed_at, is_blocked, stream, kind, envelope)
    select g.event_id,
        case when g.kind <> all (p_ordered) and (p_ordered = '{}' or g.kind = any (p_routed)) or g.event_id <= p_horizon
            or exists (select from seapost.stream_rejection as r
                       where r.event_id = g.event_id and r.stream || '' = p_stream offset 0)
            then nextval('seapost.place_seq') end,
        v_now, g.kind <> all (p_routed), p_stream, g.kind, g.envelope
    from given as g where g.stored is null and g.ordinal = g.first
    on conflict (event_id, stream) do update
    set envelope = excluded.envelope, kind = excluded.kind, is_blocked = excluded.is_blocked,
        place = coalesce(s.place, excluded.place);
    if v_keys <> '{}' then
        perform seapost.stream_unblock(v_keys, p_routed, p_ordered);
    end if;
end $$;
