-- Purpose: appends stored events to the outbox, in the order of their positions. An ordered event stays while an
-- earlier one of its key is missing, has no route, or waits in another stream, and if stream_hold takes it. Returns
-- `full` if a destination's backlog stopped it, `more` if another call would append more, and otherwise `idle`. An
-- event that the outbox refuses becomes a rejection. The destinations in `p_withheld` get none of the events. Unless it
-- is null, stream_routes may withhold further ones from single types.
-- Locks: those of stream_positions and outbox_append_prepared_v1; the caller holds the advisory lock "intake".
-- Errors: SP001 no active delivery set.
create or replace function seapost.stream_release(
    p_stream text, p_horizon uuid, p_routed text[], p_ordered text[], p_withheld text[], p_backlog_max int
)
returns text
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    c_batch constant int := 1000;
    v_others constant text[] := array(
        select s.stream from seapost.stream_subscription as s where s.stream <> p_stream);
    v_ids uuid[];
    v_refused uuid[];
    v_keys text[];
    v_positions jsonb;
    v_blocked uuid[];
    v_is_more boolean;
    v_kinds text[];
    v_count int;
    v_capacity int;
    v_envelopes bytea[];
    v_new uuid[];
    v_withheld jsonb;  -- by kind
begin
    select array_agg(c.event_id order by c.place) filter (where not c.is_blocked and c.bytes <= 33554432),
        array_agg(c.event_id) filter (where c.is_blocked), array_agg(distinct c.kind),
        count(*) filter (where not c.is_blocked), count(*) = c_batch
    into v_ids, v_blocked, v_kinds, v_count, v_is_more
    from (select e.event_id, e.place, e.kind,
              sum(octet_length(e.envelope)) over (order by e.place rows unbounded preceding) as bytes,
              e.kind = any (p_ordered) and (exists (
                  select from seapost.stream_event as b
                  where b.key_hash = e.key_hash and b.place < e.place and (b.envelope is null or b.is_blocked)
                    and b.stream || '' = p_stream  -- not indexable, so that the index of keys is used
                    and (b.is_blocked or b.kind = any (p_ordered) or b.kind <> all (p_routed)) offset 0)
              or exists (
                  select from unnest(v_others) as o (stream) cross join lateral (
                      select from seapost.stream_event as b
                      where b.stream = o.stream and b.key_hash = e.key_hash and b.place < e.place
                        and b.event_id <> e.event_id and (b.kind = any (p_ordered) or b.kind <> all (p_routed))
                      order by b.place limit 1) as b offset 0)) as is_blocked
          from seapost.stream_event as e
          where e.stream = p_stream and e.envelope is not null and not e.is_blocked and e.place is not null
          order by e.place limit c_batch) as c;
    update seapost.stream_event as e set is_blocked = true  -- so that a long gap does not slow every later call
    where e.event_id = any (v_blocked) and e.stream || '' = p_stream;
    if v_ids is null then
        return case when v_is_more or v_count > 0 then 'more' else 'idle' end;
    end if;
    v_capacity := seapost.stream_capacity(p_stream, v_kinds, p_withheld, v_count, p_backlog_max);
    if v_capacity = 0 then
        return 'full';
    end if;
    v_is_more := v_is_more or cardinality(v_ids) < v_count;
    v_ids := v_ids[:v_capacity];
    perform seapost.stream_refuse_cancelled(p_stream, v_ids);
    if v_kinds && p_ordered then
        v_positions := (select jsonb_agg(p)
                        from seapost.stream_positions(p_stream, v_ids, coalesce(p_withheld, '{}')) as p);
        perform seapost.stream_hold(p_stream, v_positions, p_horizon);
    end if;
    select array_agg(e.event_id order by e.place) filter (where e.place is not null),
        coalesce(array_agg(e.envelope order by e.place) filter (where e.place is not null), '{}'),
        array_agg(distinct e.key_hash)
    into v_ids, v_envelopes, v_keys
    from seapost.stream_event as e where e.event_id = any (v_ids) and e.stream || '' = p_stream;
    insert into seapost.stream_mark (event_id, stream, mark)
    select e.event_id, p_stream, 'origin' from seapost.stream_event as e
    where exists (select from seapost.stream_kinds as k where k.is_published)
      and e.event_id = any (v_ids) and e.stream || '' = p_stream
      and e.kind = any (array(select k.kind from seapost.stream_kinds as k where k.is_published))
      and not seapost.outbox_is_known(e.event_id)
    on conflict do nothing;
    if p_withheld is not null then
        select jsonb_object_agg(w.kind, w.names::text) into v_withheld
        from (select r.kind, array_agg(r.destination order by r.destination) as names from seapost.stream_routes as r
              where r.stream = p_stream and r.is_withheld group by r.kind) as w;
        v_new := array(select u.id from unnest(v_ids) as u (id) where not seapost.outbox_is_known(u.id));
    end if;
    begin
        perform seapost.outbox_append_prepared_v1(v_envelopes);
    exception when sqlstate 'SP002' or sqlstate 'SP006' then
        for v_index in 1..cardinality(v_ids) loop
            begin
                perform seapost.outbox_append_prepared_v1(v_envelopes[v_index:v_index]);
            exception when sqlstate 'SP002' or sqlstate 'SP006' then
                insert into seapost.stream_rejection (received_at, event_id, stream, reason, body, digest)
                values (seapost.clock_now(), v_ids[v_index], p_stream, case
                    when seapost.outbox_is_known(v_ids[v_index]) then 'conflict'
                    when v_ids[v_index] <= (select h.event_id from seapost.outbox_horizon as h)
                      or exists (select from seapost.consumer_horizon as h where v_ids[v_index] <= h.event_id)
                    then 'expired' else 'refused' end, v_envelopes[v_index], sha256(v_envelopes[v_index]))
                on conflict do nothing;
                v_refused := v_refused || v_ids[v_index];
            end;
        end loop;
    end;
    if v_new <> '{}' then
        perform seapost.stream_withhold(p_stream, (v_withheld ->> e.kind)::text[], array_agg(e.event_id))
        from seapost.stream_event as e
        where e.event_id = any (v_new) and e.stream || '' = p_stream and v_withheld ? e.kind group by e.kind;
    end if;
    with taken as (
        delete from seapost.stream_event as e where e.event_id = any (v_ids) and e.stream || '' = p_stream
        returning e.event_id, e.kind)
    insert into seapost.stream_taken as t (first_at, last_at, taken_at, definition_id, stream, kind, withheld)
    select seapost.retention_moment(min(n.event_id::text collate "C")::uuid),
        seapost.retention_moment(max(n.event_id::text collate "C")::uuid), seapost.clock_now(),
        (select v.definition_id from seapost.delivery_set_version as v where v.status = 'active'), p_stream, n.kind,
        coalesce(v_withheld ->> n.kind, '{}')::text[]
    from taken as n where n.event_id <> all (coalesce(v_refused, '{}')) group by n.kind
    on conflict (stream, kind, definition_id, withheld) do update
    set first_at = least(t.first_at, excluded.first_at), last_at = greatest(t.last_at, excluded.last_at),
        taken_at = excluded.taken_at, settled = '{}';
    v_ids := array(select unnest(v_ids) except select unnest(v_refused));
    if v_positions is not null then
        perform seapost.stream_remember(v_positions, v_ids);
        perform seapost.ordering_enqueue(r.destination, array_agg(r.event_id))  -- which sorts reused revisions
        from seapost.delivery_ready as r
        where exists (select from seapost.stream_lost_revision) and r.event_id = any (v_ids) and exists (
            select from seapost.stream_lost_revision as l
            where l.order_key = r.order_key and l.revision > r.revision offset 0)
        group by r.destination;
    end if;
    if v_others <> '{}' then
        delete from seapost.stream_event as e
        where e.event_id = any (v_ids) and (e.envelope is null or sha256(e.envelope) = (
            select s.digest from seapost.event as s where s.event_id = e.event_id));
        perform seapost.stream_unblock(v_keys, p_routed, p_ordered);
    end if;
    return case when v_capacity < v_count then 'full' when v_is_more then 'more' else 'idle' end;
exception when sqlstate 'SP024' then
    return 'full';
end $$;
