-- Purpose: periodic events and their next run. One that the applied code lacks is listed only while a process runs it.
create view seapost.schedules as
select s.application, s.name, s.cron, s.timezone, s.next_at, s.last_at, s.failure,
    greatest(0, date_part('epoch', c.now + s.ahead - s.next_at)) as overdue_seconds,
    coalesce(s.seen_at > c.now - interval '1 minute', false) as is_running, s.removed_at is not null as is_removed,
    exists (select from seapost.delivery_ready as r where r.event_id = s.replacing_id)
        or exists (select from seapost.delivery_lease as l where l.event_id = s.replacing_id) as is_failing
from seapost.schedule as s cross join (select seapost.clock_now() as now) as c
where s.removed_at is null or s.seen_at > c.now - interval '1 minute';
