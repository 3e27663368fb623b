-- Purpose: deliveries whose latest generation is quarantined or retired, with its route. Internal.
create view seapost.delivery_undelivered as
select q.event_id, q.destination, 'quarantined' as outcome, q.acknowledged_at is not null as is_reviewed,
       coalesce((select g.member_id from seapost.delivery_generation as g
                 where g.event_id = q.event_id and g.destination = q.destination order by g.generation desc limit 1),
                (select d.member_id from seapost.delivery as d
                 where d.event_id = q.event_id and d.destination = q.destination)) as member_id
from seapost.outbox_quarantine as q
union all
select g.event_id, g.destination, 'retired', true, g.member_id
from seapost.delivery_generation as g
where g.outcome = 'retired' and not exists (
    select from seapost.delivery_generation as n
    where n.event_id = g.event_id and n.destination = g.destination and n.generation = g.generation + 1);
