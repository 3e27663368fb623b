-- Purpose: the unfinished deliveries to projections, except those that are scheduled for later.
create view seapost.projection_backlog as
select m.projection_name, m.projection_version, m.destination, q.event_id, q.failure_count
from (select r.event_id, r.member_id, r.failure_count from seapost.delivery_ready as r
      where r.created_at <= seapost.clock_now()
      union all
      select l.event_id, l.member_id, l.failure_count from seapost.delivery_lease as l) as q
join seapost.delivery_set_member as m on m.member_id = q.member_id
where m.projection_name is not null;
