-- Purpose: the calls of tasks that were cancelled after a claim, and so are not in cancelled_events. One that still
-- runs, or has succeeded all the same, is left out (TSK-11). Internal.
create view seapost.cancelled_calls as
select c.event_id, c.cancelled_at from seapost.task_cancellation as c
where not exists (select from seapost.delivery_queue as w where w.event_id = c.event_id offset 0)
  and not exists (select from seapost.publication as p where p.event_id = c.event_id offset 0);
