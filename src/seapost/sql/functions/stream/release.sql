-- Purpose: appends stored events to the outbox, in the order of their places. An ordered event stays while an earlier
-- one of its key is missing or has no route. Returns `full` if a destination's backlog stopped it, `more` if another
-- call would append more, and otherwise `idle`. An event that the outbox refuses becomes a rejection.
-- Locks: those of outbox_append_prepared_v1; the caller holds the subscription's row.
-- Errors: SP001 no active delivery set.
create or replace function seapost.stream_release(
    p_stream text, p_routed text[], p_ordered text[], p_backlog_max int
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
    v_ids uuid[];
    v_blocked uuid[];
    v_is_more boolean;
    v_kinds text[];
    v_count int;
    v_room int;
    v_envelopes bytea[];
begin
    select array_agg(c.event_id order by c.place) filter (where not c.is_blocked and c.bytes <= 33554432),
        array_agg(c.event_id) filter (where c.is_blocked), array_agg(distinct c.kind),
        count(*) filter (where not c.is_blocked), count(*) = c_batch
    into v_ids, v_blocked, v_kinds, v_count, v_is_more
    from (select e.event_id, e.place, e.kind,
              sum(octet_length(e.envelope)) over (order by e.place rows unbounded preceding) as bytes,
              e.kind = any (p_ordered) and exists (
                  select from seapost.stream_event as b
                  where b.key_hash = e.key_hash and b.place < e.place and (b.envelope is null or b.is_blocked)
                    and b.stream || '' = p_stream  -- not indexable, so that the index of keys is used
                    and (b.is_blocked or b.kind = any (p_ordered) or b.kind <> all (p_routed)) offset 0) as is_blocked
          from seapost.stream_event as e
          where e.stream = p_stream and e.envelope is not null and not e.is_blocked and e.place is not null
          order by e.place limit c_batch) as c;
    update seapost.stream_event as e set is_blocked = true  -- so that a long gap does not slow every later call
    where e.event_id = any (v_blocked) and e.stream || '' = p_stream;
    if v_ids is null then
        return case when v_is_more or v_count > 0 then 'more' else 'idle' end;
    end if;
    select greatest(0, min(d.most - seapost.destination_backlog(d.destination, d.most))) into v_room
    from (select distinct n.destination, least(p_backlog_max, b.watermark)::int as most
          from seapost.stream_kinds as k
          cross join unnest(k.destinations) as n (destination)
          left join seapost.backpressure_limit as b on b.destination = n.destination and b.action <> 'off'
          where k.kind = any (v_kinds)) as d;
    select array_agg(e.event_id order by e.place), array_agg(e.envelope order by e.place) into v_ids, v_envelopes
    from seapost.stream_event as e where e.event_id = any (v_ids[:v_room]) and e.stream || '' = p_stream;
    if v_ids is null then
        return 'full';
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
            end;
        end loop;
    end;
    delete from seapost.stream_event as e where e.event_id = any (v_ids) and e.stream || '' = p_stream;
    return case when v_room < v_count then 'full'
        when v_is_more or cardinality(v_ids) < v_count then 'more' else 'idle' end;
exception when sqlstate 'SP024' then
    return 'full';
end $$;
