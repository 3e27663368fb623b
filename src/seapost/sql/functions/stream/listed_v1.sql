-- Purpose: one page of a republication: the manifests from `p_since` on and before `p_until` that list up to 10,000
-- events. `last_at` is null if there are none. Pass `began_at` of the first page to the others, which then omit the
-- manifests and events that the republication itself has produced. `expired` counts events that retention has
-- forgotten, and `expired_at` is set if it has deleted manifests from `p_since` on.
-- Locks: none.
-- Errors: SP013 the destination has never published to a stream.
create or replace function seapost.stream_listed_v1(
    p_destination text, p_since timestamptz, p_until timestamptz, p_began_at timestamptz,
    out began_at timestamptz, out first_at timestamptz, out last_at timestamptz, out event_ids uuid[],
    out expired bigint, out expired_at timestamptz
)
returns record
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_since constant timestamptz := coalesce(p_since, '-infinity');
begin
    select coalesce(p_began_at, greatest(seapost.clock_now(), c.head_at + interval '1 microsecond')),
        case when c.expired_at >= v_since then c.expired_at end
    into began_at, expired_at from seapost.stream_chain as c where c.destination = p_destination;
    if not found then
        raise exception using errcode = 'SP013',
            message = format('destination %s has not published to a stream from this database', p_destination);
    end if;
    select min(p.recorded_at), max(p.recorded_at) into first_at, last_at
    from (select m.recorded_at, sum(m.event_count) over (order by m.recorded_at) as total
          from seapost.stream_manifest as m
          where m.destination = p_destination and m.recorded_at >= v_since and m.recorded_at < least(p_until, began_at)
          order by m.recorded_at limit 10000) as p
    where p.total <= 10000;
    select coalesce(array_agg(i.event_id) filter (where i.is_known), '{}'), count(*) filter (where not i.is_known)
    into event_ids, expired
    from (select d.event_id, seapost.outbox_is_known(d.event_id) as is_known
          from (select distinct (e.entry ->> 0)::uuid as event_id
                from seapost.stream_manifest as m
                cross join lateral json_array_elements(m.body::json -> 'events') as e (entry)
                where m.destination = p_destination and m.recorded_at between first_at and last_at) as d
          where not exists (
              select from seapost.delivery_generation as g
              where g.event_id = d.event_id and g.destination = p_destination and g.created_at >= began_at offset 0)
          offset 0) as i;
end $$;
