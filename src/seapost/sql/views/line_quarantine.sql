-- Purpose: the quarantined deliveries at which a projection version waits, until they are redelivered or retired.
-- Internal.
create view seapost.line_quarantine as
select m.destination, m.line, q.event_id, q.reason, q.error_ref
from seapost.line_members as m
cross join lateral (
    select q.event_id, q.reason, q.error_ref from seapost.delivery_quarantine as q
    where q.line_member_id = m.member_id and not exists (
        select from seapost.delivery_generation as g
        where g.event_id = q.event_id and g.destination = q.destination and g.generation = q.generation + 1 offset 0)
    offset 0) as q;
