-- Purpose: takes out of the order of release those events that would break a key's order.
-- `forked`: a restored producer has published it after events of its key that it has lost. `late`: an ordered
-- destination has been given a later revision, unless the same chain first published the two in that order, or that
-- revision is from another producer of the stream, which counts for itself. What a destination was given during its
-- present pause does not count, because it sorts its backlog by revision. After a dismissed fork, event IDs tell a
-- reused revision from a late one.
-- Locks: the caller holds the advisory lock "intake".
-- Errors: none.
create or replace function seapost.stream_hold(p_stream text, p_positions jsonb, p_horizon uuid)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_ids uuid[];
    v_holds text[];
begin
    select array_agg(j.event_id), array_agg(j.hold) into v_ids, v_holds from (
        select p.event_id, min(h.hold) as hold
        from jsonb_populate_recordset(null::seapost.stream_key, p_positions) as p
        left join lateral (  -- each LIMIT keeps one index probe per event
            select k.* from seapost.stream_key as k
            where (k.key_hash, k.producer, k.consumer) = (p.key_hash, p.producer, p.consumer) limit 1) as k on true
        left join lateral (
            select min(f.forked_at) as forked_at from seapost.stream_fork as f
            where f.key_hash = p.key_hash) as f on true
        cross join lateral (
            select case when p.paused_at = k.paused_at then p.revision < k.revision_before_pause
                else (p.revision, p.event_id) < (k.revision, k.event_id) end) as o (is_older)
        cross join lateral (
            select case
                when o.is_older and not e.is_first then 'late'
                when k.listed_at >= f.forked_at and p.listed_at < k.listed_at  -- already on the new branch,
                    and coalesce(k.newest_id > p.event_id, true) then 'late'  -- and not only by republished history
                when coalesce(p.listed_at, 'infinity') >= f.forked_at then 'forked'
                when o.is_older is not true then null
                when (p.event_id < k.event_id or p.event_id > k.newest_id) and exists (
                    select from seapost.stream_lost_revision as l
                    where (l.order_key, l.event_id) = (k.order_key, k.event_id))
                then case when p.event_id < k.event_id then 'late' end
                when k.chain_id <> p.chain_id and exists (
                    select from seapost.stream_source as c where c.chain_id = k.chain_id and c.stream <> p_stream)
                then 'late'
                when k.chain_id <> p.chain_id and not exists (
                    select from seapost.stream_source as c
                    where c.stream = p_stream and c.chain_id = p.chain_id and c.is_former)
                then null
                when (p.listed_at >= k.listed_at) is not true then 'late' end
            from seapost.stream_event as e
            where (o.is_older or f.forked_at is not null) and e.event_id = p.event_id and e.stream || '' = p_stream
              and e.hold is null
            limit 1) as h (hold)
        where h.hold is not null and p.event_id > p_horizon
        group by p.event_id) as j
    where not seapost.outbox_is_known(j.event_id);
    for v_index in 1..coalesce(cardinality(v_ids), 0) loop
        update seapost.stream_event as e set hold = v_holds[v_index], held_place = e.place, place = null
        where e.event_id = v_ids[v_index] and e.stream || '' = p_stream;
    end loop;
end $$;
