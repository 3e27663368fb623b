-- Purpose: counts the events of a projection version that disagree with their delivery rows, plus the deliveries to the
-- projection whose event is missing from the source.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_rehash_deliveries(p_name text, p_version text)
returns bigint
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select (select count(*)
            from seapost.event as e
            join seapost.projection_support as u on u.projection_name = p_name and u.projection_version = p_version
             and u.event_type = e.event_type and u.schema_version = e.schema_version
            left join (select d.event_id, count(*) as n, min(d.created_at) as oldest, max(d.created_at) as newest,
                           min(m.definition_id) as lowest, max(m.definition_id) as highest
                       from seapost.delivery as d join seapost.delivery_set_member as m on m.member_id = d.member_id
                       group by d.event_id) as d on d.event_id = e.event_id
            where e.mandatory_count <> coalesce(d.n, 0)
               or (d.oldest, d.newest, d.lowest, d.highest)
                  <> (e.created_at, e.created_at, e.definition_id, e.definition_id))
        + (select count(*)
           from seapost.delivery as d
           join seapost.delivery_set_member as m on m.member_id = d.member_id
           where m.projection_name = p_name
             and not exists (select from seapost.cancelled_events as c where c.event_id = d.event_id)
             and not exists (select from seapost.source_events as s where s.event_id = d.event_id))
$$;
