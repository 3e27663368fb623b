-- Purpose: the active routes of the types that each subscription takes. `is_withheld`: no subscriber asks for this
-- one. A route back to the stream is never withheld, because its publisher sends nothing. Internal.
create view seapost.stream_routes as
select r.* from (
    select s.stream, m.event_type, m.schema_version, m.event_type || ' ' || m.schema_version as kind, n.name,
        m.destination, m.projection_name is not null as is_projection, c.stream as published_to,
        not bool_or(n.is_listed) and c.stream is distinct from s.stream as is_withheld,
        bool_or(bool_or(n.is_listed)) over (partition by s.stream, n.name) as is_taken
    from seapost.stream_filters as s
    join seapost.delivery_set_version as v on v.status = 'active'
    join seapost.delivery_set_member as m on m.definition_id = v.definition_id and m.mandatory
    cross join lateral (select split_part(m.event_type, '@', 1), coalesce(m.destination = any (s.destinations), true))
        as n (name, is_listed)
    left join seapost.stream_chain as c on c.destination = m.destination
    where coalesce(n.name = any (s.event_types), true)
    group by s.stream, m.event_type, m.schema_version, n.name, m.destination, m.projection_name, c.stream) as r
where r.is_taken;
