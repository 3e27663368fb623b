-- Purpose: one page of a republication: the manifests from `p_since` on and before `p_until` that list up to 10,000
-- events. `last_at` is null if there are none. Pass `began_at` of the first page to the others, which then omit the
-- manifests and events that the republication itself has produced. `expired` counts events that retention has
-- forgotten, and `expired_at` is set if it has deleted manifests from `p_since` on. The manifests of the destination's
-- former names count too. Events that were only republished for others than `p_subscriber` do not.
-- Locks: none.
-- Errors: SP013 the destination has never published to a stream, or a republication for another subscriber overlaps
-- this one: a replay skips what is queued, and that goes to the other subscriber only.
create or replace function seapost.stream_listed_v2(
    p_destination text, p_since timestamptz, p_until timestamptz, p_began_at timestamptz, p_subscriber text,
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
    v_chains constant text[] := seapost.stream_chains(p_destination);
    v_rival text;
begin
    select coalesce(p_began_at, greatest(seapost.clock_now(), max(c.head_at) + interval '1 microsecond')),
        max(c.expired_at) filter (where c.expired_at >= v_since)
    into began_at, expired_at from seapost.stream_chain as c where c.destination = any (v_chains) having count(*) > 0;
    if not found then
        raise exception using errcode = 'SP013',
            message = format('destination %s has not published to a stream from this database', p_destination);
    end if;
    select a.subscriber into v_rival
    from seapost.redelivery_job as j join seapost.stream_republication as a on a.idempotency_key = j.idempotency_key
    where j.selection ->> 'destination' = p_destination and a.subscriber not in ('*', coalesce(p_subscriber, '*'))
      and exists (select from seapost.delivery_generation as g
                  where g.job_id = j.job_id and coalesce(g.finished_at >= began_at, true) offset 0)
    limit 1;
    if found then
        raise exception using errcode = 'SP013', message = format(
            'a republication for %s is under way; run this one when %s has nothing pending', v_rival, p_destination);
    end if;
    select min(p.recorded_at), max(p.recorded_at) into first_at, last_at
    from (select m.recorded_at, sum(m.event_count) over (order by m.recorded_at) as total
          from unnest(v_chains) as c (destination)
          cross join lateral (
              select m.recorded_at, m.event_count from seapost.stream_manifest as m
              where m.destination = c.destination and m.recorded_at >= v_since
                and m.recorded_at < least(p_until, began_at)
              order by m.recorded_at limit 10000) as m) as p
    where p.total <= 10000;
    select coalesce(array_agg(i.event_id) filter (where i.is_known), '{}'), count(*) filter (where not i.is_known)
    into event_ids, expired
    from (select d.event_id, seapost.outbox_is_known(d.event_id) as is_known
          from (select distinct (e.entry ->> 0)::uuid as event_id
                from seapost.stream_manifest as m
                cross join lateral json_array_elements(m.body::json -> 'events') as e (entry)
                where m.destination = any (v_chains) and m.recorded_at between first_at and last_at
                  and (p_subscriber is null or coalesce(m.body::json ->> 'for', '*') in ('*', p_subscriber))) as d
          where not exists (
              select from seapost.delivery_generation as g
              where g.event_id = d.event_id and g.destination = p_destination and g.created_at >= began_at offset 0)
          offset 0) as i;
end $$;
