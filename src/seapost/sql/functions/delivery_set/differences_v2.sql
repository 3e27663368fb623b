-- Purpose: returns the differences that processes reported in the last minute, or appends in the last day, unless the
-- routes have changed since, and as `missed` the active routes whose destination lacks events from a time without the
-- route. A replay of all that time ends `missed`, as does any later one with the case `routes-skip`. `replay_since` is
-- null if the start is unknown. `events` is null if there are over 1,000, or over 100,000 of all types to search.
-- A route that is still absent is `removed` for a week, with the events up to `replay_until`: a process that declares
-- it appends at most 40 seconds after the last report (SET-40). A projection in this database lacks neither the events
-- that its active version has applied nor the types that it does not handle.
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_set_differences_v2()
returns table (
    kind text, destination text, event_type text, schema_version text, since timestamptz, needs_replay boolean,
    replay_since timestamptz, events int, replay_until timestamptz
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
    with active as (
        select v.definition_id, v.activated_at from seapost.delivery_set_version as v where v.status = 'active'
    ), routed as (
        select m.destination, m.event_type, m.schema_version
        from seapost.delivery_set_member as m join active as a on a.definition_id = m.definition_id where m.mandatory
    ), projected as materialized (  -- the destinations whose latest routes all name one active version
        select m.destination, p.projection_name, p.projection_version, p.receipt_key
        from (select distinct on (m.destination) m.destination,
                  array_agg(distinct m.projection_name || '@' || m.projection_version) as targets
              from seapost.delivery_set_member as m
              join seapost.delivery_set_version as v on v.definition_id = m.definition_id and v.activated_at is not null
              group by m.destination, v.activated_at order by m.destination, v.activated_at desc) as m
        join seapost.projection_version as p
            on p.state = 'active' and m.targets = array[p.projection_name || '@' || p.projection_version]
    ), live as (
        select d.kind, d.destination, d.event_type, d.schema_version, min(d.first_seen_at) as first_seen_at
        from seapost.route_difference as d
        where d.kind <> 'declared' and d.definition_id is not distinct from (select a.definition_id from active as a)
          -- A report can race with the activation.
          and not (d.kind = 'unapplied' and (d.destination, d.event_type, d.schema_version) in (table routed))
        group by 1, 2, 3, 4
        -- A process that only appends may be idle for long. A former route may be in old code on its way out, so its
        -- report lasts only as long as the route had then been gone.
        having max(d.seen_at) > seapost.clock_now() - interval '1 minute'
            or max(d.seen_at) filter (where d.reporter <> 0) > seapost.clock_now() - interval '1 day' and not exists (
                select from seapost.delivery_set_member as m
                join seapost.delivery_set_version as v on v.definition_id = m.definition_id and v.status = 'retired'
                where (m.destination, m.event_type, m.schema_version) = (d.destination, d.event_type, d.schema_version)
                  and seapost.clock_now() - max(d.seen_at) > max(d.seen_at) - (select a.activated_at from active as a))
    ), unsettled as materialized (
        select g.*, w.replay_until, coalesce(g.ended_at, w.replay_until) as until from seapost.delivery_set_gaps() as g
        cross join lateral (
            select date_trunc('second', max(d.seen_at)) + interval '41 seconds' as replay_until
            from seapost.route_difference as d
            where g.started_at is not null and g.ended_at is null and d.kind in ('declared', 'unapplied')
              and (d.destination, d.event_type, d.schema_version) = (g.destination, g.event_type, g.schema_version)
        ) as w
        where ((g.destination, g.event_type, g.schema_version) in (
                table routed union all select d.destination, d.event_type, d.schema_version from live as d)
            or w.replay_until > greatest(g.started_at, seapost.clock_now() - interval '7 days'))
          and not exists (
            select from projected as p where p.destination = g.destination and not exists (
                select from seapost.projection_support as u
                where (u.projection_name, u.projection_version, u.event_type)
                    = (p.projection_name, p.projection_version, g.event_type)))
          and not exists (
            select from seapost.redelivery_job as j
            where j.kind = 'replay' and j.state = 'finished' and j.as_of >= coalesce(g.ended_at, w.replay_until)
              and j.selection ->> 'destination' = g.destination and not j.selection ?| '{eventIds,tenant}'
              and seapost.outbox_is_named(j.selection -> 'eventTypes', g.event_type, null)
              and (j.case_id = 'routes-skip'
                   or coalesce(j.selection ->> 'since', '-infinity')::timestamptz <= coalesce(g.started_at, 'epoch')
                  and coalesce(j.selection ->> 'until', 'infinity')::timestamptz
                      >= coalesce(g.ended_at, w.replay_until)))
    ), counted as (
        select g.*, c.*
        from unsettled as g
        cross join lateral (
            select count(*)::int as events, count(*) <= 1000 and coalesce(max(e.number), 0) < 100000 as is_complete,
                to_timestamp(min(('x' || left(replace(e.event_id::text, '-', ''), 12))::bit(48)::bigint) / 1000)
                    as first_at
            from (
                select e.event_id, e.number from (
                    select e.event_id, e.event_type, e.schema_version, e.definition_id,
                        row_number() over (order by e.event_id desc) as number
                    from seapost.event as e  -- the clocks that date event IDs may differ from the database's
                    where e.event_id >= seapost.retention_border(coalesce(g.started_at - interval '1 minute', 'epoch'))
                      and e.event_id < seapost.retention_border(
                          coalesce(g.ended_at + interval '1 minute', g.replay_until, '9999-1-1'))
                    order by e.event_id desc limit 100000) as e
                where e.number = 100000 or (e.event_type, e.schema_version) = (g.event_type, g.schema_version)
                  and e.definition_id = any (g.definition_ids)
                  and not exists (select from seapost.delivery as s
                                  where s.event_id = e.event_id and s.destination = g.destination)
                  and not exists (select from seapost.delivery_generation as s
                                  where s.event_id = e.event_id and s.destination = g.destination)
                  and not exists (select from projected as p
                                  join seapost.inbox_receipt as i on i.consumer = p.receipt_key
                                  where i.event_id = e.event_id and p.destination = g.destination)
                  and (g.started_at is null or e.event_id not in (
                      select seapost.delivery_set_superseded(g.destination, g.started_at, g.until, 200000)))
                limit 1001) as e) as c
        where c.events > 0 or g.until is null
    ), lack as (
        select c.destination, c.event_type, c.schema_version, min(coalesce(c.started_at, c.reported_at)) as since,
            case when bool_and(c.started_at is not null) then date_trunc('second', min(
                case when c.is_complete then least(c.started_at, c.first_at)
                     else c.started_at - interval '1 minute' end)) end as replay_since,
            case when bool_and(c.is_complete) then sum(c.events)::int end as events, max(c.replay_until) as replay_until
        from counted as c group by 1, 2, 3
    )
    select d.kind, d.destination, d.event_type, d.schema_version, d.first_seen_at,
        -- A consumer's own database has no history.
        l.since is not null or d.kind = 'unrouted' and d.event_type <> '' and not exists (table active),
        l.replay_since, l.events, l.replay_until
    from live as d left join lack as l on d.kind in ('unapplied', 'unrouted')
        and (l.destination, l.event_type, l.schema_version) = (d.destination, d.event_type, d.schema_version)
    union all
    select case when l.replay_until is null then 'missed' else 'removed' end, l.destination, l.event_type,
        l.schema_version, l.since, true, l.replay_since, l.events, l.replay_until
    from lack as l
    where (l.destination, l.event_type, l.schema_version) in (table routed) or l.replay_until is not null
    order by 1, 2, 3, 4
    limit 1000
$$;
