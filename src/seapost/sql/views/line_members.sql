-- Purpose: the routes to projection versions that apply one event at a time. A line's leases name it as their tenant.
create view seapost.line_members as
select m.destination, m.projection_name || '@' || m.projection_version as line, m.member_id
from seapost.delivery_set_member as m
where m.projection_name is not null and not exists (
    select from seapost.projection_concurrent as c
    where c.projection_name = m.projection_name and c.projection_version = m.projection_version);
