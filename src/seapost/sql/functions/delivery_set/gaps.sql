-- Purpose: returns the periods in which an active or reported route was absent while its event type could be appended.
-- A period after a removal starts exactly there. One before the route's first activation counts only if a process
-- reported it, and its `started_at` is null: any process may have run the code earlier. A period that no process
-- reported is returned for a week. One is left out if the job was with another destination: it ends in a replacement,
-- or began with one and lasts. `ended_at` is null while the route is absent.
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_set_gaps()
returns table (
    destination text, event_type text, schema_version text, started_at timestamptz, ended_at timestamptz,
    reported_at timestamptz, definition_ids int[]
)
language sql
stable
set search_path = pg_catalog, pg_temp
set jit = off
as $$
    with activation as (
        select v.definition_id, v.activated_at, v.status, row_number() over w as number,
            lead(v.activated_at) over w as replaced_at, lead(v.definition_id) over w as next_id
        from seapost.delivery_set_version as v where v.activated_at is not null
        window w as (order by v.status = 'active', v.activated_at, v.definition_id)
    ), route as not materialized (
        select m.definition_id, m.destination, m.event_type, m.schema_version
        from seapost.delivery_set_member as m where m.mandatory
    ), report as (
        select d.* from seapost.route_difference as d where d.kind in ('unapplied', 'unrouted')
    ), wanted as (
        select d.destination, d.event_type, d.schema_version from report as d where d.event_type <> ''
        union
        select d.destination, d.event_type, d.schema_version from seapost.route_difference as d
        where d.kind = 'declared' and (d.destination, d.event_type, d.schema_version) not in (
            select r.destination, r.event_type, r.schema_version
            from route as r join activation as a on a.definition_id = r.definition_id and a.status = 'active')
        union
        select r.destination, r.event_type, r.schema_version
        from route as r join activation as a on a.definition_id = r.definition_id and a.status = 'active'
        where r.destination in (select d.destination from report as d) or exists (
            select from activation as o where o.replaced_at > seapost.clock_now() - interval '7 days' and not exists (
                select from route as k where (k.definition_id, k.destination, k.event_type, k.schema_version)
                    = (o.definition_id, r.destination, r.event_type, r.schema_version)))
    ), history as (
        select w.*, a.*, r.definition_id is not null as is_routed, e.definition_id is not null as is_listed,
            count(r.definition_id) over (
                partition by w.destination, w.event_type, w.schema_version order by a.number) as routed_before
        from wanted as w cross join activation as a
        left join route as r on (r.definition_id, r.destination, r.event_type, r.schema_version)
            = (a.definition_id, w.destination, w.event_type, w.schema_version)
        left join seapost.delivery_set_event as e
            on (e.definition_id, e.event_type, e.schema_version) = (a.definition_id, w.event_type, w.schema_version)
    ), gap as (
        select h.destination, h.event_type, h.schema_version, max(h.number) as last_number,
            min(h.activated_at) filter (where h.routed_before > 0) as started_at,
            array_agg(h.definition_id) filter (where h.is_listed) as definition_ids,
            lead(min(h.activated_at)) over (
                partition by h.destination, h.event_type, h.schema_version order by h.routed_before) as next_started_at
        from history as h where not h.is_routed
        group by h.destination, h.event_type, h.schema_version, h.routed_before
    )
    select g.destination, g.event_type, g.schema_version, g.started_at, a.replaced_at, d.reported_at, g.definition_ids
    from gap as g join activation as a on a.number = g.last_number
    cross join lateral (
        select min(d.first_seen_at) as reported_at from report as d
        where d.destination = g.destination and case
            when d.event_type = '' then not exists (  -- about the destination's first routes
                select from route as r join activation as o on o.definition_id = r.definition_id
                where r.destination = g.destination and o.number <= g.last_number)
            else (d.event_type, d.schema_version) = (g.event_type, g.schema_version)
                and d.seen_at >= coalesce(g.started_at, '-infinity')
                -- A report can be stored just after the activation that ends its gap.
                and d.first_seen_at < coalesce(g.next_started_at, 'infinity') end) as d
    where g.definition_ids is not null
      and not exists (  -- a cutover to another version has proved that it has these events
        select from seapost.delivery_set_member as n
        join seapost.delivery_set_member as o on (o.definition_id, o.destination, o.projection_name)
            = (a.definition_id, n.destination, n.projection_name) and o.projection_version <> n.projection_version
        where (n.definition_id, n.destination, n.event_type, n.schema_version)
            = (a.next_id, g.destination, g.event_type, g.schema_version))
      and (d.reported_at is not null
           or g.started_at is not null and coalesce(a.replaced_at > seapost.clock_now() - interval '7 days', true))
      and not exists (
        select from seapost.replaced_routes as r
        where (r.event_type, r.schema_version) = (g.event_type, g.schema_version)
          and ((r.definition_id, r.destination) = (a.next_id, g.destination)
               or a.next_id is null and r.definition_id = any (g.definition_ids)
                  and r.former_destination = g.destination))
$$;
