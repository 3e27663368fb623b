-- Purpose: the deliveries to a projection version form a line, which is claimed in the order of event IDs (ORD-02).

-- A delivery's standing in its line; see line_retried. Where the route leads to no projection, an append writes null,
-- and so saves an entry of delivery_ready_line. The default serves stored rows, and the last release's functions.
alter table seapost.delivery_ready add column standing smallint default 0;
delete from seapost.append_route;
alter table seapost.append_route add column standings smallint[] not null;
create or replace function seapost.derive_append_routes() returns setof seapost.append_route
language sql stable security definer set search_path = pg_catalog, pg_temp as $$
    select s.definition_id, s.mandatory_count, g.level = 'strict', m.is_limited, m.is_fair,
        g.reserved_until <> '00000000-0000-0000-0000-000000000000', s.event_type, s.schema_version,
        m.member_ids, m.destinations, m.fair_lanes, m.standings
    from seapost.delivery_set_version as v
    join seapost.delivery_set_event as s on s.definition_id = v.definition_id
    cross join seapost.guard_level as g
    cross join lateral (
        select count(*) as member_count, coalesce(bool_or(f.ordered), false) as is_ordered,
            coalesce(bool_or(b.action <> 'off'), false) as is_limited,
            coalesce(bool_or(f.fair_lanes > 1), false) as is_fair,
            coalesce(array_agg(m.member_id order by m.destination), '{}') as member_ids,
            coalesce(array_agg(m.destination order by m.destination), '{}') as destinations,
            coalesce(array_agg(coalesce(f.fair_lanes, 1) order by m.destination), '{}') as fair_lanes,
            coalesce(array_agg(case when m.projection_name is not null then 0::smallint end order by m.destination),
                '{}') as standings
        from seapost.delivery_set_member as m
        left join seapost.destination_setting as f on f.destination = m.destination
        left join seapost.backpressure_limit as b on b.destination = m.destination
        where m.definition_id = s.definition_id and m.event_type = s.event_type
          and m.schema_version = s.schema_version and m.mandatory) as m
    where v.status = 'active' and m.member_count = s.mandatory_count and not m.is_ordered
$$;

insert into seapost.append_route select * from seapost.derive_append_routes();

-- The versions that have no line.
create table seapost.projection_concurrent (
    projection_name text collate "C" not null,
    projection_version text collate "C" not null,
    primary key (projection_name, projection_version)
);
create index delivery_set_member_projection on seapost.delivery_set_member (destination)
    where projection_name is not null;

-- A short queue is indexed at once, because the concurrent build of the next migration waits for every transaction.
do $$
begin
    if pg_relation_size('seapost.delivery_ready') <= 4 * 1024 * 1024 then
        create index delivery_ready_line on seapost.delivery_ready (member_id, scheduled, standing, event_id)
            where standing is not null;
    end if;
end $$;
