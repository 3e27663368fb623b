-- Purpose: the retired deliveries of stored events, unless they were cancelled or have been replayed. Internal.
create view seapost.delivery_retired as
select g.event_id, g.destination, g.member_id, g.finished_at as retired_at,
       (select count(*)::int from seapost.delivery_attempt_start as s
        where s.event_id = g.event_id and s.destination = g.destination) as attempt_count
from seapost.delivery_generation as g
where g.outcome = 'retired' and exists (select from seapost.event as e where e.event_id = g.event_id offset 0)
  and not exists (select from seapost.cancelled_events as c where c.event_id = g.event_id offset 0)
  and not exists (select from seapost.task_cancellation as c where c.event_id = g.event_id offset 0)
  and not exists (select from seapost.delivery_generation as n
                  where n.event_id = g.event_id and n.destination = g.destination and n.generation > g.generation
                  offset 0);
