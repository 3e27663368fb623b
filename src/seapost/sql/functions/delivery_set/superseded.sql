-- Purpose: among the newest `p_limit` events of a period (null: all), returns those that did not need their removed
-- route to a destination. Either delivery_set_expect_v2 has marked their transaction and the route is still absent, or
-- that transaction also appended a type which the removing activation first routed there (SET-40). Events from before a
-- restore are never returned, because loading a dump gives them all one `xmin`.
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_set_superseded(
    p_destination text, p_from timestamptz, p_to timestamptz, p_limit int
)
returns setof uuid
language sql
stable
set search_path = pg_catalog, pg_temp
set jit = off
as $$
    with route as (
        select m.event_type, array_agg(v.number) as numbers, min(v.number) as first_number
        from (select v.definition_id, row_number() over (order by v.activated_at, v.definition_id) as number
              from seapost.delivery_set_version as v where v.activated_at is not null) as v
        join seapost.delivery_set_member as m on m.definition_id = v.definition_id
        where m.destination = p_destination and m.mandatory group by m.event_type
    ), moved as materialized (
        select o.event_type as old_type, n.event_type as new_type
        from route as o join route as n on n.first_number - 1 = any (o.numbers) and n.first_number <> all (o.numbers)
    ), mark as materialized (
        select d.event_type, d.xmin::text as transaction_id from seapost.route_difference as d
        where d.kind = 'undeclared' and d.destination = p_destination and d.reporter < 0 and d.event_type not in (
            select m.event_type from seapost.delivery_set_members as m
            where m.status = 'active' and m.mandatory and m.destination = p_destination)
    ), event as (
        select e.event_id, e.event_type, e.xmin::text as transaction_id from seapost.event as e
        where (exists (table moved) or exists (table mark))
          and e.event_id >= seapost.retention_border(greatest(p_from - interval '1 minute', 'epoch'))
          and e.event_id < seapost.retention_border(coalesce(p_to + interval '1 minute', '9999-1-1'))
          and e.event_id >= all (array(select g.high from seapost.incarnation_gaps() as g))
        order by e.event_id desc limit p_limit
    )
    select unnest(array_remove(array_agg(u.event_id), null))  -- grouped, because a join could be planned as a loop
    from (table event union all select null, k.* from mark as k union all
          select null, m.old_type, e.transaction_id from event as e join moved as m on m.new_type = e.event_type) as u
    group by u.event_type, u.transaction_id having bool_or(u.event_id is null)
$$;
