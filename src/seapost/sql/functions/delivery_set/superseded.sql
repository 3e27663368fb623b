-- Purpose: among the newest `p_limit` events of a period (null: all), returns those whose job at a destination has
-- moved to another event. One activation removed their route and first routed the other type there, and their own
-- transaction appended that type, so the destination has missed nothing (SET-40).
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
    )
    select unnest(array_agg(e.event_id) filter (where e.event_type = m.old_type))
    from (select e.event_id, e.event_type, e.xmin::text as transaction_id from seapost.event as e
          where exists (table moved)
            and e.event_id >= seapost.retention_border(greatest(p_from - interval '1 minute', 'epoch'))
            and e.event_id < seapost.retention_border(coalesce(p_to + interval '1 minute', '9999-1-1'))
          order by e.event_id desc limit p_limit) as e
    cross join moved as m group by e.transaction_id, m.old_type having bool_or(e.event_type = m.new_type)
$$;
