-- Purpose: integrity violations of redelivered, replayed and retired deliveries; part of audit_places. Internal.
create view seapost.audit_generations as
select k.defect, g.event_id, g.destination
from (select g.*, row_number() over w as place, lead(g.generation) over w is null as is_latest
      from seapost.delivery_generation as g
      window w as (partition by g.event_id, g.destination order by g.generation)) as g
left join (select w.event_id, w.destination, count(*) as n from seapost.delivery_queue as w group by 1, 2) as w
    on w.event_id = g.event_id and w.destination = g.destination
left join seapost.delivery_quarantine as q
    on q.event_id = g.event_id and q.destination = g.destination and q.generation = g.generation
left join seapost.event as e on e.event_id = g.event_id
left join seapost.archived_event as t on t.event_id = g.event_id
left join seapost.redelivery_envelope as x on x.event_id = g.event_id and x.destination = g.destination
left join seapost.delivery as d on d.event_id = g.event_id and d.destination = g.destination
left join seapost.delivery_acknowledgement as a on a.event_id = g.event_id and a.destination = g.destination
left join seapost.delivery_attempt_finish as f
    on f.event_id = g.event_id and f.attempt_id = g.attempt_id and f.outcome = 1
left join seapost.redelivery_authorization as u on u.authorization_id = g.authorization_id
left join seapost.cancelled_events as c on c.event_id = g.event_id
cross join lateral (values
    ('generations not 2 to n', g.generation <> g.place + 1),
    ('generation without authorization', u.authorization_id is null and c.event_id is null),
    ('cancelled event was attempted', c.event_id is not null and (g.outcome is distinct from 'retired' or exists (
        select from seapost.delivery_attempt_start as s where s.event_id = g.event_id))),
    ('generation differs from the queue',
        case when g.is_latest then coalesce(w.n, 0) <> (g.outcome is null)::int else g.outcome is null end),
    ('generation differs from its quarantine',
        (q.event_id is not null) <> (g.outcome is not distinct from 'quarantined')),
    ('generation without its original envelope', g.is_latest and coalesce(g.outcome, 'quarantined') = 'quarantined'
        and e.event_id is null and (sha256(x.envelope) = t.digest) is not true),
    ('generation acknowledged without its records', g.outcome = 'acknowledged' and d.event_id is not null
        and (a.event_id is null or f.event_id is null))) as k (defect, is_found)
where k.is_found;
