-- Purpose: records where a process's code differs from the routes and, with the kind `declared`, its own routes.
-- Processes repeat it while that lasts. A report is deleted after a week, unless its destination still lacks events.
-- Of the reports that appends made against one delivery set, only the first and the last are kept.
-- Locks: route_difference rows, in key order.
-- Errors: SP013 invalid argument, 23514 an unknown kind.
create or replace function seapost.delivery_set_report_v1(
    p_kinds text[], p_destinations text[], p_event_types text[], p_schema_versions text[]
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_now constant timestamptz := seapost.clock_now();
begin
    if (cardinality(p_kinds) <= 1000) is not true then
        raise exception using errcode = 'SP013', message = 'p_kinds must have at most 1000 items';
    end if;
    insert into seapost.route_difference as d (kind, destination, event_type, schema_version, definition_id,
        first_seen_at, seen_at)
    select distinct g.kind, g.destination, g.event_type, g.schema_version,
        (select v.definition_id from seapost.delivery_set_version as v where v.status = 'active'),
        v_now, v_now
    from unnest(p_kinds, p_destinations, p_event_types, p_schema_versions)
        as g (kind, destination, event_type, schema_version)
    order by 1, 2, 3, 4
    on conflict (kind, destination, event_type, schema_version, reporter) do update
    set definition_id = excluded.definition_id, seen_at = v_now;
    delete from seapost.route_difference as d where d.ctid = any (array(
        select o.ctid from seapost.route_difference as o
        where o.seen_at < v_now - interval '7 days' and (o.kind not in ('unapplied', 'unrouted') or o.destination
            not in (select m.destination from seapost.delivery_set_differences_v2() as m where m.kind = 'missed'))
           or o.reporter > 0 and o.ctid in (
            select a.ctid from (
                select a.ctid, lag(true) over w and lead(true) over w as is_between
                from seapost.route_difference as a where a.reporter > 0
                window w as (partition by a.kind, a.destination, a.event_type, a.schema_version, a.definition_id
                             order by a.seen_at)) as a
            where a.is_between)
        limit 1000 for update of o skip locked));
end $$;
