-- Purpose: the follow-ups that a claim has postponed, because their group had not ended. Their due time is only that of
-- the next check, and is not to be shown (TSK-38).
create view seapost.waiting_follow_ups as
select w.group_id as event_id, w.destination from seapost.task_group_wait as w
where (select r.scheduled from seapost.delivery_ready as r  -- by the primary key, not the index of scheduled rows
       where r.event_id = w.group_id and r.destination = w.destination);
