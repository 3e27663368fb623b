-- Purpose: the checkpoint of each resumable job's last committed step, as JSON. Like a payload, it may hold personal
-- data.
create view seapost.task_progress as
select p.event_id, p.steps, p.place from seapost.task_place as p;
