-- Purpose: the event types, without versions, that a subscription with `event_types` or `destinations` takes. An append
-- gives an event to all of its routes, so a type that also goes to another destination is refused.
-- Locks: none.
-- Errors: SP013 the settings and the routes disagree.
create or replace function seapost.stream_scope(p_subscription seapost.stream_subscription)
returns text[]
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_names text[];
    v_reached text[];
    v_problem text;
begin
    select array_agg(distinct k.name), array_agg(distinct d.destination) into v_names, v_reached
    from seapost.stream_kinds as k cross join unnest(k.destinations) as d (destination)
    where coalesce(k.name = any (p_subscription.event_types), true)
      and coalesce(d.destination = any (p_subscription.destinations), true);
    select p.problem into v_problem from (
        select format('event_types: %s has no route%s', n.name,
            case when p_subscription.destinations is not null then ' to the listed destinations' end)
        from unnest(p_subscription.event_types) as n (name) where (n.name = any (v_names)) is not true
        union all
        select format('destinations: no event type that it takes is routed to %s', n.name)
        from unnest(p_subscription.destinations) as n (name) where (n.name = any (v_reached)) is not true
        union all
        select format('destinations: %s would also reach %s; list that too, or leave the type out of event_types',
            k.name, d.destination)
        from seapost.stream_kinds as k cross join unnest(k.destinations) as d (destination)
        where k.name = any (v_names) and d.destination <> all (p_subscription.destinations)
          and not exists (select from seapost.stream_chain as c
                          where c.destination = d.destination and c.stream = p_subscription.stream)
        limit 1) as p (problem);
    if v_problem is not null then
        raise exception using errcode = 'SP013',
            message = format('subscriptions.%s.%s', p_subscription.stream, v_problem);
    end if;
    return v_names;
end $$;
