-- Purpose: the event types, without versions, that a subscription with `event_types` or `destinations` takes. It cannot
-- withhold a type from a projection, which reads the whole outbox, nor from a destination that another subscription
-- gives it to: an event that both streams carry is appended once.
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
        select format(
            'destinations: %s cannot be kept from %s, %s; list that too, or leave the type out of event_types',
            r.name, r.destination, coalesce('which gets it from the subscription ' || o.stream, 'a projection'))
        from seapost.stream_routes as r
        left join seapost.stream_routes as o
            on (o.kind, o.destination) = (r.kind, r.destination) and not o.is_withheld
           and o.published_to is distinct from o.stream
        where r.stream = p_subscription.stream and r.is_withheld and (r.is_projection or o.stream is not null)
        limit 1) as p (problem);
    if v_problem is not null then
        raise exception using errcode = 'SP013',
            message = format('subscriptions.%s.%s', p_subscription.stream, v_problem);
    end if;
    return array(select distinct r.name from seapost.stream_routes as r where r.stream = p_subscription.stream
                 order by 1);
end $$;
