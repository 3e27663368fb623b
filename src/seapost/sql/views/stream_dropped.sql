-- Purpose: the event types, without versions, that intake skips because all their routes have left the code. Those stay
-- active for local appends. A projection version that has other routes cannot go without a type (STR-08). Internal.
create view seapost.stream_dropped as
with route as (
    select split_part(m.event_type, '@', 1) as name, m.projection_name, m.projection_version,
        m.event_type || ' ' || m.schema_version
            in (select unnest(d.old_kinds) from seapost.route_declaration as d) as is_old
    from seapost.delivery_set_version as v
    join seapost.delivery_set_member as m on m.definition_id = v.definition_id and m.mandatory
    where v.status = 'active')
select r.name from route as r group by r.name
having bool_and(r.is_old and not exists (
    select from route as o
    where (o.projection_name, o.projection_version) = (r.projection_name, r.projection_version) and not o.is_old));
