-- Purpose: everything that an append needs to know about its event type, in one row (docs/decisions/0012).

-- Derived by triggers from the active delivery set and the settings. An event type without a row, such as one with an
-- ordered destination, takes the general path.
create table seapost.append_route (
    definition_id int not null,
    mandatory_count smallint not null,
    is_strict boolean not null,  -- the guard level
    is_limited boolean not null,  -- a destination has backpressure
    is_fair boolean not null,  -- a destination has several fair lanes
    has_reserved boolean not null,  -- a legacy import has reserved event IDs
    event_type text collate "C" not null,
    schema_version text collate "C" not null,
    member_ids int[] not null,  -- the three arrays are in the order of the destinations' names
    destinations text[] collate "C" not null,
    fair_lanes smallint[] not null,
    primary key (event_type, schema_version)
);

-- Updating this row serializes refreshes. Above READ COMMITTED it fails one whose snapshot misses another's change.
create table seapost.append_route_refresh (
    only_row boolean primary key default true check (only_row),
    refreshed_at timestamptz not null
);
insert into seapost.append_route_refresh (refreshed_at) values (clock_timestamp());

-- The rows that append_route must have. audit_places compares them, because replication and restores fire no triggers.
create function seapost.derive_append_routes() returns setof seapost.append_route
language sql stable security definer set search_path = pg_catalog, pg_temp as $$
    select s.definition_id, s.mandatory_count, g.level = 'strict', m.is_limited, m.is_fair,
        g.reserved_until <> '00000000-0000-0000-0000-000000000000', s.event_type, s.schema_version,
        m.member_ids, m.destinations, m.fair_lanes
    from seapost.delivery_set_version as v
    join seapost.delivery_set_event as s on s.definition_id = v.definition_id
    cross join seapost.guard_level as g
    cross join lateral (
        select count(*) as member_count, coalesce(bool_or(f.ordered), false) as is_ordered,
            coalesce(bool_or(b.action <> 'off'), false) as is_limited,
            coalesce(bool_or(f.fair_lanes > 1), false) as is_fair,
            coalesce(array_agg(m.member_id order by m.destination), '{}') as member_ids,
            coalesce(array_agg(m.destination order by m.destination), '{}') as destinations,
            coalesce(array_agg(coalesce(f.fair_lanes, 1) order by m.destination), '{}') as fair_lanes
        from seapost.delivery_set_member as m
        left join seapost.destination_setting as f on f.destination = m.destination
        left join seapost.backpressure_limit as b on b.destination = m.destination
        where m.definition_id = s.definition_id and m.event_type = s.event_type
          and m.schema_version = s.schema_version and m.mandatory) as m
    where v.status = 'active' and m.member_count = s.mandatory_count and not m.is_ordered
$$;

create function seapost.refresh_append_routes() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
    update seapost.append_route_refresh set refreshed_at = clock_timestamp();
    delete from seapost.append_route;
    insert into seapost.append_route select * from seapost.derive_append_routes();
    return null;
end $$;

create trigger routes after update of status on seapost.delivery_set_version
    for each row when ('active' in (old.status, new.status)) execute function seapost.refresh_append_routes();
create trigger routes after insert or update or delete on seapost.backpressure_limit
    for each row execute function seapost.refresh_append_routes();
create trigger routes after update of fair_lanes, ordered or delete on seapost.destination_setting
    for each row execute function seapost.refresh_append_routes();
create trigger new_routes after insert on seapost.destination_setting
    for each row when (new.fair_lanes > 1 or new.ordered) execute function seapost.refresh_append_routes();
create trigger routes after update of level on seapost.guard_level
    for each row execute function seapost.refresh_append_routes();
create trigger reserved_routes after update of reserved_until on seapost.guard_level
    for each row when (old.reserved_until = '00000000-0000-0000-0000-000000000000')
    execute function seapost.refresh_append_routes();

update seapost.guard_level set level = level;  -- the first refresh
