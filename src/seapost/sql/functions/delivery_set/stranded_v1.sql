-- Purpose: counts a destination's waiting and quarantined deliveries by event type, except `p_routed_types`. A type is
-- returned if the destination has no dispatcher, or one of the deliveries has met a process without its handler.
-- `successors` are the type's active destinations that one of the deliveries' sets lacks (SET-40).
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_set_stranded_v1(p_destination text, p_routed_types text[])
returns table (event_type text, events bigint, successors text[])
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
    with former as materialized (
        select m.member_id, m.event_type, m.definition_id from seapost.delivery_set_member as m
        where m.destination = p_destination and m.event_type <> all (p_routed_types)
    ), backlog as (
        select m.event_type, array_agg(w.event_id) as event_ids, array_agg(distinct m.definition_id) as definition_ids
        from (select r.event_id, r.member_id from seapost.delivery_ready as r where r.destination = p_destination
              union all select q.event_id, q.member_id from seapost.delivery_undelivered as q
              where q.destination = p_destination and q.outcome = 'quarantined') as w
        join former as m on m.member_id = w.member_id where exists (table former) group by m.event_type
    )
    select b.event_type, cardinality(b.event_ids)::bigint, array(
        select m.destination from seapost.delivery_set_member as m
        join seapost.delivery_set_version as v on v.definition_id = m.definition_id
        where m.event_type = b.event_type and m.mandatory group by m.destination
        having bool_or(v.status = 'active') and not array_agg(m.definition_id) @> b.definition_ids order by 1)
    from backlog as b
    where not exists (select from seapost.live_dispatchers as d where d.destination = p_destination)
       or exists (select from seapost.delivery_unhandled_v1(p_destination, b.event_ids[:1000], '0'))
    order by 1
$$;
